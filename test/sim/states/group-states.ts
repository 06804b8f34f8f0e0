import { ByteReader } from "../../../src/core/encoding/codec.ts";
import { hex } from "../../../src/core/encoding/bytes.ts";
import { decodeEnveloped } from "../../../src/core/messages/envelope.ts";
import { decodeRequest, type PeerRequest } from "../../../src/core/messages/request.ts";
import {
  decodeDigestResponse,
  decodeSequencerResponse,
  decodeTimestampQueryResponse,
  decodeVoteResponse,
  decodeWriteResponse,
  decodeGroupResponse,
  decodeRecordOrDigest,
} from "../../../src/core/messages/response.ts";
import type { RecordKey } from "../../../src/core/record-key.ts";
import type { ReplicaResponse } from "../../../src/core/response.ts";
import type { Message } from "../../../src/simulation/adapters/in-process-network.ts";
import type { Sometimes } from "../../support/checkers/sometimes.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";

interface Sender {
  readonly id: string;
  readonly isCoordinator: boolean;
  readonly clusterConfig: ClusterConfig | undefined;
}

interface Group {
  readonly phase: "read" | "timestamp query" | "write" | "forward" | "prepare" | "accept";
  readonly keys: readonly RecordKey[];
  readonly decode: (reader: ByteReader, key: RecordKey) => ReplicaResponse<unknown>;
}

/** Counts the states of groups (keys of a batch that share their rounds) from the responses of the replicas. */
export class GroupStates {
  readonly #sometimes: Sometimes;
  /** The tags of other kinds of requests, which are not worth decoding again. */
  readonly #ignored = new Set<number>();

  constructor(sometimes: Sometimes) {
    this.#sometimes = sometimes;
  }

  note({ leg, payload, request, to }: Message, machines: readonly Sender[]): void {
    if (leg !== "response") return;
    const tag = decodeEnveloped(new ByteReader(request), (_, found) => found).request;
    if (this.#ignored.has(tag)) return;
    const group = groupOf(decodeRequest(request).request);
    if (group === undefined) return void this.#ignored.add(tag);
    const { phase, keys, decode } = group;
    if (keys.length < 2) return;
    const response = decodeGroupResponse(payload, keys, decode);
    if (response.kind !== "ok") return this.#sometimes.note("a replica failed all keys of a group");
    const sender = machines.find(({ id }) => id === to);
    const isMoving = sender?.clusterConfig?.layout.transfer?.stage === "moving";
    const states = [
      `a replica served a group's ${phase}`,
      isMoving && `a replica served a group's ${phase} while partitions moved`,
      response.value.some(({ kind }) => kind !== "ok") && "a replica failed some keys of a group",
      new Set(keys.map(hex)).size < keys.length && "a group had one key twice",
      sender?.isCoordinator === true && "a coordinator-only node ran a group",
    ];
    for (const state of states) if (state !== false) this.#sometimes.note(state);
  }
}

function groupOf(request: PeerRequest): Group | undefined {
  if (request.kind === "read-many") {
    return { phase: "read", keys: request.keys, decode: decodeRecordOrDigest };
  }
  if (request.kind === "digest-many") {
    return { phase: "read", keys: request.keys, decode: decodeDigestResponse };
  }
  if (request.kind === "timestamp-many") {
    const keys = request.queries.map(({ key }) => key);
    return { phase: "timestamp query", keys, decode: decodeTimestampQueryResponse };
  }
  if (request.kind === "forward-many" || request.kind === "vote-many") {
    const keys = request.requests.map(({ key }) => key);
    if (request.kind === "forward-many")
      return { phase: "forward", keys, decode: decodeSequencerResponse };
    const phase = request.requests[0]?.kind === "promise" ? "prepare" : "accept";
    return { phase, keys, decode: decodeVoteResponse };
  }
  if (request.kind !== "write-many") return undefined;
  return {
    phase: "write",
    keys: request.writes.map(({ key }) => key),
    decode: decodeWriteResponse,
  };
}
