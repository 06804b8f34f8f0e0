import type { ReplicaResponse } from "../response.ts";
import { assert } from "../assert.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { DigestResponse, ReadResponse } from "../messages/response.ts";
import { digestOf, type Digest, type KvRecord } from "../version/record.ts";
import { Tally, type QuorumSize, type Verdict } from "./tally.ts";

/** Replicas that have accepted the same proposal. */
interface Group {
  readonly digest: Digest;
  readonly nodes: NodeId[];
  /** The group's record, once a replica has sent more than a digest. */
  found: { readonly record: KvRecord | undefined } | undefined;
}

/**
 * The quorum of a `strong` read, which tries to do without a Paxos round. It looks for a proposal that a majority has
 * accepted: that one is decided, and nothing newer had been decided when the read started. While a write is in flight
 * the replicas differ, and querying one more usually resolves that. The verdict is `unreachable` also if a majority
 * responds but disagrees. The read then queries again, and finally runs a Paxos round (`strong/read.ts`).
 */
export class RegisterQuorum {
  readonly #tally: Tally;
  readonly #earlier: RegisterQuorum | undefined;
  readonly #groups: Group[] = [];
  #clock: HlcTimestamp = NO_TIMESTAMP;
  #responses = 0;
  #digests = 0;
  #hasWaitedLong = false;

  /**
   * @param earlier the previous query of the same read. Its responses count towards a majority too, each replica once:
   * they were given during this read, so they could as well be slow responses to this query.
   */
  constructor(size: QuorumSize, earlier?: RegisterQuorum) {
    this.#tally = new Tally(size);
    this.#earlier = earlier;
  }

  /**
   * Adds the response to its group; call this once, before `add`. A replica outside the largest group counts as failed,
   * so that the round queries another one. The reason `outbid` is a stand-in: no ballot was preempted.
   */
  classify(
    response: ReplicaResponse<ReadResponse | DigestResponse>,
    _now: number,
    node: NodeId,
  ): ReplicaResponse<ReadResponse | DigestResponse> {
    if (response.kind !== "ok") return response;
    const { value } = response;
    if (value.clock > this.#clock) this.#clock = value.clock;
    const digest = "digest" in value ? value.digest : digestOf(value.record);
    const group = this.#groupFor(digest);
    if (!group.nodes.includes(node)) group.nodes.push(node);
    this.#responses += 1;
    if ("digest" in value) this.#digests += 1;
    else group.found ??= value;
    // The round asks no further replica after `needed` successes, so there must not be more than replicas that agree.
    const counts = group === this.#largestGroup && this.#tally.succeeded < group.nodes.length;
    return counts ? response : { kind: "refused", reason: "outbid" };
  }

  add(node: NodeId, response: ReplicaResponse<unknown>): void {
    this.#tally.add(node, response.kind);
  }

  /** Called when responses are long overdue: if those received differ, a proposal is faster than waiting. */
  noteLongDelay(): void {
    this.#hasWaitedLong = true;
  }

  verdict(): Verdict {
    const { needed, outstanding } = this.#tally;
    const largest = this.#largestGroup;
    const agreeing = largest?.nodes.length ?? 0;
    // A majority that has sent only digests gives the read no record to return.
    if (agreeing >= needed) return largest?.found === undefined ? "unreachable" : "met";
    const { responded } = this;
    if (responded + outstanding < needed) return "unreachable";
    // A majority must respond even if it disagrees, because the deciding proposal needs one.
    if (responded < needed) return "pending";
    const mayStillAgree = agreeing + outstanding >= needed;
    return mayStillAgree && !this.#hasWaitedLong ? "pending" : "unreachable";
  }

  /** The number of replicas that reported their state to this query, or that agree if those are more. */
  get responded(): number {
    return Math.max(this.#responses, this.#largestGroup?.nodes.length ?? 0);
  }

  /** Whether a replica has sent a digest in place of its record. A query asks at most `needed` − 1 for one. */
  get lacksRecord(): boolean {
    const largest = this.#largestGroup;
    const agreeingDigests = largest?.found === undefined ? (largest?.nodes.length ?? 0) : 0;
    return Math.max(this.#digests, agreeingDigests) >= this.#tally.needed;
  }

  /** The highest clock reading among the responding replicas. */
  get clock(): HlcTimestamp {
    const earlier = this.#earlier?.clock ?? NO_TIMESTAMP;
    return earlier > this.#clock ? earlier : this.#clock;
  }

  /** The latest decided record, and how many replicas reported it. */
  get decided(): { readonly record: KvRecord | undefined; readonly acked: number } {
    const largest = this.#largestGroup;
    assert(largest?.found !== undefined, "a majority agrees");
    return { record: largest.found.record, acked: largest.nodes.length };
  }

  #groupFor(digest: Digest): Group {
    const known = this.#groups.find((group) => group.digest === digest);
    if (known !== undefined) return known;
    const before = this.#earlier && this.#earlier.#groups.find((one) => one.digest === digest);
    const group: Group = { digest, nodes: before?.nodes.slice() ?? [], found: before?.found };
    this.#groups.push(group);
    return group;
  }

  get #largestGroup(): Group | undefined {
    let largest: Group | undefined;
    for (const group of this.#groups) {
      if (largest === undefined || group.nodes.length > largest.nodes.length) largest = group;
    }
    return largest;
  }
}
