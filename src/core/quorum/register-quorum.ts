import type { ReplicaResponse } from "../response.ts";
import { assert } from "../assert.ts";
import { NO_TIMESTAMP } from "../hlc.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { DigestResponse, ReadResponse } from "../messages/response.ts";
import { digestOf } from "../version/record.ts";
import type { Digest, KvRecord } from "../version/record.ts";
import { Tally } from "./tally.ts";
import type { QuorumSize, Verdict } from "./tally.ts";

/** Replicas that have accepted the same proposal. */
interface Group {
  readonly digest: Digest;
  size: number;
  /** What a replica of the group holds, once one has sent more than a digest. */
  found: { readonly record: KvRecord | undefined } | undefined;
}

/**
 * Looks for a proposal that a majority has accepted: it is decided, and nothing newer was decided when the read
 * began. While a write is on its way, replicas differ, and asking one more mostly tells.
 */
export class RegisterQuorum {
  readonly #tally: Tally;
  readonly #groups: Group[] = [];
  #clock: HlcTimestamp = NO_TIMESTAMP;
  #hurried = false;

  constructor(size: QuorumSize) {
    this.#tally = new Tally(size);
  }

  /** A replica that holds something else than most counts as failed, so that another one is asked in its place. */
  judge(
    answer: ReplicaResponse<ReadResponse | DigestResponse>,
  ): ReplicaResponse<ReadResponse | DigestResponse> {
    if (answer.kind !== "ok") return answer;
    const { value } = answer;
    if (value.clock > this.#clock) this.#clock = value.clock;
    const digest = "digest" in value ? value.digest : digestOf(value.record);
    let group = this.#groups.find((other) => other.digest === digest);
    if (group === undefined) this.#groups.push((group = { digest, size: 0, found: undefined }));
    group.size += 1;
    if (!("digest" in value)) group.found ??= value;
    return group === this.#largest ? answer : { kind: "refused", reason: "outbid" };
  }

  add(node: NodeId, answer: ReplicaResponse<unknown>): void {
    this.#tally.add(node, answer.kind);
  }

  /**
   * Called when replicas have been silent for long: if the others differ, a proposal decides sooner than
   * waiting.
   */
  hurry(): void {
    this.#hurried = true;
  }

  verdict(): Verdict {
    const { needed, outstanding } = this.#tally;
    const size = this.#largest?.size ?? 0;
    if (size >= needed) return this.#largest?.found === undefined ? "unreachable" : "met";
    const { told } = this;
    if (told + outstanding < needed) return "unreachable";
    // A majority has to answer even if it does not agree, because the proposal that decides needs one.
    const mayAgree = size + outstanding >= needed && !this.#hurried;
    return told < needed || mayAgree ? "pending" : "unreachable";
  }

  /** Replicas that told what they hold. */
  get told(): number {
    return this.#groups.reduce((sum, { size }) => sum + size, 0);
  }

  /** The greatest reading of any answering replica's clock. */
  get clock(): HlcTimestamp {
    return this.#clock;
  }

  /** What was decided last, and how many replicas have said so. */
  get decided(): { readonly record: KvRecord | undefined; readonly acked: number } {
    const largest = this.#largest;
    assert(largest?.found !== undefined, "a majority agrees");
    return { record: largest.found.record, acked: largest.size };
  }

  get #largest(): Group | undefined {
    return this.#groups.reduce<Group | undefined>(
      (most, group) => (most === undefined || group.size > most.size ? group : most),
      undefined,
    );
  }
}
