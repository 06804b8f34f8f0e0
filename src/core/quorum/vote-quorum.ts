import type { ReplicaResponse } from "../response.ts";
import type { NodeId } from "../ids.ts";
import type { Vote } from "../messages/vote.ts";
import { NO_BALLOT, type Ballot } from "../version/strong/ballot.ts";
import type { StrongRecord } from "../version/strong/strong-record.ts";
import type { Verdict } from "./tally.ts";
import { WriteQuorum } from "./write-quorum.ts";
import type { HistoryReport } from "../attempts/attempt.ts";

/**
 * The quorum of one Paxos phase, prepare or accept, of a `strong` key. In the prepare phase it also collects what the
 * acceptors report: the newest accepted proposal, the rest of its lease, and the write ids that they know.
 */
export class VoteQuorum extends WriteQuorum {
  #onPreempted: ((ballot: Ballot) => void) | undefined;
  #preemptedBy: Ballot = NO_BALLOT;
  #hasWaitedLong = false;
  #newest: StrongRecord | undefined;
  readonly #leases: { readonly id: string | undefined; readonly leftMs: number }[] = [];
  readonly #histories: HistoryReport[] = [];
  #isUnanimous = true;

  /**
   * Call this before `add`. A replica that has promised a higher ballot has preempted this one, and counts as
   * rejecting, with the reason `outbid`.
   */
  classify(response: ReplicaResponse<Vote>): ReplicaResponse<Vote> {
    if (response.kind !== "ok") return response;
    if (response.value.kind === "granted") {
      if (response.value.history !== undefined) this.#histories.push(response.value.history);
      return response;
    }
    const { promised } = response.value;
    if (promised > this.#preemptedBy) {
      this.#preemptedBy = promised;
      this.#onPreempted?.(promised);
    }
    return { kind: "refused", reason: "outbid" };
  }

  /**
   * Calls back whenever `preemptedBy` rises, also after the verdict. This is a method because V8 allocates a function
   * that is assigned to a property in the old generation, where it would keep its whole batch alive.
   */
  watchPreemption(onPreempted: (ballot: Ballot) => void): void {
    this.#onPreempted = onPreempted;
  }

  override add(node: NodeId, response: ReplicaResponse<Vote>): void {
    super.add(node, response);
    if (response.kind !== "ok" || response.value.kind !== "granted") return;
    const { record, leaseLeftMs: leftMs } = response.value;
    // Only a promise comes with a record; the vote on an accept has none.
    if (record === undefined) return;
    this.#isUnanimous &&= this.#newest === undefined || this.#newest.accepted === record.accepted;
    if (leftMs !== undefined) this.#leases.push({ id: record.version?.lease?.id, leftMs });
    if (this.#newest === undefined || record.accepted > this.#newest.accepted) {
      this.#newest = record;
    }
  }

  /** Called when responses are long overdue. */
  noteLongDelay(): void {
    this.#hasWaitedLong = true;
  }

  /**
   * Once preempted, a proposer does not wait long for unresponsive replicas: it retries above the higher ballot, and
   * then finds out what happened to this proposal.
   */
  override verdict(): Verdict {
    const verdict = super.verdict();
    const isOver = this.#hasWaitedLong && this.#preemptedBy !== NO_BALLOT;
    return verdict === "pending" && isOver ? "unreachable" : verdict;
  }

  /** The highest ballot that preempted this one; {@link NO_BALLOT} if none did. */
  get preemptedBy(): Ballot {
    return this.#preemptedBy;
  }

  /** The newest proposal that any of the promising replicas had accepted: the next proposal builds on it. */
  get newest(): StrongRecord | undefined {
    return this.#newest;
  }

  /** Whether all promising replicas had accepted {@link newest}. If they are a majority, it is decided. */
  get isUnanimous(): boolean {
    return this.#isUnanimous;
  }

  /** What the promising replicas know of the proposal's write ids, including those that promised late. */
  get histories(): readonly HistoryReport[] {
    return this.#histories;
  }

  /** The rest of the lease in {@link newest}. Each replica reports an upper bound, so the lowest is the best. */
  get leaseLeftMs(): number | undefined {
    const bounds = this.#leases.filter(({ id }) => id === this.#newest?.version?.lease?.id);
    return bounds.length === 0 ? undefined : Math.min(...bounds.map(({ leftMs }) => leftMs));
  }
}
