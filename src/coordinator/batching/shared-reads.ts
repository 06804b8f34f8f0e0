import { withExtra } from "../../core/buckets/quorum-sizes.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Bucket } from "../../core/layout/replica-set.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { Tally, type Verdict } from "../../core/quorum/tally.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { ProtocolModules, ReadOperation, ReadReply } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { readFailure } from "../rounds/quorum-read.ts";
import { failuresText } from "../rounds/replica-selector.ts";
import type { Quorum } from "../rounds/round.ts";
import { SharedRounds, type KeyRound, type SharedPhase } from "../rounds/shared-rounds.ts";
import { readDistinct } from "./distinct-keys.ts";

/** A shared round costs a large value an extra round trip, so after one, its bucket's reads run alone for this long. */
const ALONE_AFTER_LARGE_MS = 5_000;

type Found = ReadResponse | DigestResponse;

interface KeyRead extends KeyRound<Found> {
  readonly key: RecordKey;
}

/** Runs the first round of the single reads that start together, in any mode, with shared messages. */
export class SharedReads {
  readonly #modules: ProtocolModules;
  readonly #rounds: SharedRounds<KeyRead, Found>;
  readonly #aloneUntil = new WeakMap<Bucket, Instant>();

  constructor(modules: ProtocolModules) {
    this.#modules = modules;
    this.#rounds = new SharedRounds(
      { name: "read", send: senderOf("readMany"), sendDigest: senderOf("digestMany") },
      modules,
    );
  }

  /** Not for reads with a session. @throws KvError as `Protocol.read` */
  async read(operation: ReadOperation): Promise<ReadResult> {
    const modules = this.#modules;
    const { request, target, r, deadline } = operation;
    const { key, preferenceList, properties } = target;
    const protocol = PROTOCOLS[properties.mode];
    if (deadline.begunAt < (this.#aloneUntil.get(properties) ?? 0))
      return await protocol.read(operation, modules);
    const needed = withExtra(r, target);
    const quorum = new Replies(new Tally({ replicas: preferenceList, needed }));
    const round = { preferenceList, first: needed, quorum, deadline, bytes: 0, key };
    const result = await this.#rounds.run(round);
    if (result === undefined) return await protocol.read(operation, modules);
    const { replies, tally } = quorum;
    if (result.end !== "met") {
      const failures = failuresText(result.failed);
      throw readFailure(result.end, { needed, acked: tally.succeeded }, { failures });
    }
    const decided = protocol.readFrom(operation, replies, modules);
    if (decided !== undefined) return decided;
    if (replies.some(({ response }) => response.kind === "ok" && "record" in response.value))
      return await protocol.read({ request, target, r, deadline, replies }, modules);
    // The record is too large for a group's response. A new read fetches it from one replica, not from all.
    this.#aloneUntil.set(properties, modules.clock.now() + ALONE_AFTER_LARGE_MS);
    return await protocol.read(operation, modules);
  }
}

function senderOf(method: "readMany" | "digestMany"): SharedPhase<KeyRead, Found>["send"] {
  return ({ replica, deadline }, reads, onResponse) =>
    readDistinct(
      reads.map(({ key }) => key),
      onResponse,
      (keys, respond) => replica[method](keys, deadline, respond),
    );
}

/** Collects the responses for one key, which its protocol then judges. */
class Replies implements Quorum<Found> {
  readonly replies: ReadReply[] = [];
  readonly tally: Tally;

  constructor(tally: Tally) {
    this.tally = tally;
  }

  add(node: NodeId, response: ReplicaResponse<Found>): void {
    this.tally.add(node, response.kind);
    this.replies.push({ node, response });
  }

  verdict(): Verdict {
    return this.tally.verdict();
  }
}
