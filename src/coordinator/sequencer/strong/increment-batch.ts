import { NOTHING_SEEN } from "../../../core/causal/vector-clock.ts";
import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import type { KvError } from "../../../core/errors.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import { addsNothing } from "../../../core/usage/reserve-writes.ts";
import { encodeRecord } from "../../../core/version/lww/lww-record.ts";
import { findRecent, type RecentWrites } from "../../../core/version/recent-writes.ts";
import { isMet } from "../../../core/version/strong/condition.ts";
import {
  contentOfCounter,
  counterOf,
  lookUpIncrement,
  sumOf,
} from "../../../core/version/strong/counter.ts";
import { IncrementWindow } from "../../../core/version/strong/increment-window.ts";
import type { StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Increment } from "../../../core/version/update.ts";
import type { Version } from "../../../core/version/version.ts";
import type { WriteIdentity } from "../../../core/version/write-identity.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import { versionOf, type AssignedTimestamp } from "../../quorum/assign-timestamp.ts";
import { incrementError, type Rejection } from "./increment-errors.ts";
import {
  failureOf,
  isReplayOf,
  markProposed,
  markUnknown,
  type Applied,
  type BatchMember,
  type OperationBatch,
  type BatchModules,
} from "./operation-batch.ts";
import { withContent } from "./next-version.ts";
import { lockedOutcome, type Prepared } from "./prepared.ts";
import { expiryLeftBy } from "./replay.ts";
import { originOf } from "../../../core/key-history/origin.ts";

export interface IncrementPlan extends SequencerPlan {
  readonly write: SequencerPlan["write"] & { readonly update: Increment };
}

/** What the prepare phase found: the value, a transaction's lock (`intent`), and the window and history (see below). */
type Register = Pick<Prepared, "registerValue" | "history" | "intents" | "window">;

/**
 * `counted`: this round applies the increment. `known`: an earlier attempt or round did. `unmet`: its condition failed.
 * `locked`: a transaction holds the key. `value` is the counter after the increment. A `Rejection` becomes an error
 * response, for example when the sum is out of bounds.
 */
type Outcome =
  | { readonly kind: "counted" | "known"; readonly timestamp: HlcTimestamp; readonly value: number }
  | { readonly kind: "unmet" }
  | NonNullable<ReturnType<typeof lockedOutcome>>
  | Rejection;

interface BatchedIncrement extends BatchMember {
  readonly plan: IncrementPlan;
  readonly identity: WriteIdentity;
  readonly increment: Increment;
  /** Its outcome if the latest round is decided. */
  outcome: Outcome | undefined;
  /** The counter's expiry after its turn in that round. */
  expiresAt: number | undefined;
}

interface CounterState {
  /** The write ids and results of the latest increments, which the register stores beside the value. */
  readonly window: IncrementWindow;
  /** Looks up the ids that have left the window in the replicas' write histories. */
  readonly history: Register["history"];
  /** The ids of the key's latest writes other than increments. */
  readonly recent: RecentWrites;
  /** The key's version before the batch; undefined if it is absent, deleted or expired. */
  readonly live: Version | undefined;
  /** Set while a transaction holds the key. */
  readonly locked: ReturnType<typeof lockedOutcome>;
  /** Includes the members before this one; undefined if the key's value is not a counter. */
  value: number | undefined;
}

/**
 * The increments of a counter that share one Paxos proposal: the batch's members. In each round, `apply` takes them in
 * order of arrival, checks their bounds and adds them up. Only the last version is stored.
 *
 * A retry must not count twice, so each member's write id is first looked up in three places:
 *
 * - The recent writes: the key's latest writes other than increments. A match means that the client reused an id.
 * - The window: the latest increments and their results, stored in the register. A retry gets its first result again.
 * - The write history: the increments that have left the window. Each replica keeps one, and the prepare phase asks it.
 *
 * The caller must put an increment with a condition in a batch of its own. If the condition fails, the response has the
 * key's decided record, which other members would have changed.
 */
export class IncrementBatch implements OperationBatch {
  readonly purpose = "client";
  /** The members for the prepare phase to look up in the write histories. */
  readonly increments: readonly IncrementPlan[];
  readonly #members: readonly BatchedIncrement[];
  readonly #modules: BatchModules;

  constructor(plans: readonly IncrementPlan[], modules: BatchModules) {
    this.#modules = modules;
    this.increments = plans;
    this.#members = plans.map((plan) => ({
      plan,
      identity: plan.write.identity,
      increment: plan.write.update,
      unknownSince: undefined,
      outcome: undefined,
      expiresAt: undefined,
    }));
  }

  /**
   * Whether every member is rejected or already known, as when a counter that serves as a rate limit is at its maximum.
   * The proposer can then skip the proposal, so this also sets the outcomes for `responses`.
   */
  changesNothing(register: Register, live: Version | undefined): boolean {
    const value = counterOf(live?.content);
    // A shortcut that avoids decoding the window: an unconditional increment within its bounds nearly always counts. If
    // it turns out to be known, the only cost is a needless proposal.
    const adds = ({ increment, plan }: BatchedIncrement): boolean =>
      plan.write.condition === undefined && sumOf(value, increment).kind === "counted";
    if (lockedOutcome(register) === undefined && this.#members.some(adds)) return false;
    const counter = this.#counterIn(register, live);
    return this.#members.every((member) => {
      const outcome = evaluate(member, counter);
      if (outcome.kind === "new") return false;
      setOutcome(member, outcome, live);
      return true;
    });
  }

  /** Sets each member's outcome. @returns the register's next state; undefined if no member is counted */
  apply(
    register: Register,
    live: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined {
    const counter = this.#counterIn(register, live);
    const { actor } = this.#modules.timestamps;
    let version = live;
    let { timestamp } = assigned;
    for (const member of this.#members) {
      const outcome = evaluate(member, counter);
      if (outcome.kind !== "new") {
        setOutcome(member, outcome, version);
        continue;
      }
      const { plan, identity } = member;
      const { value } = outcome;
      const content = contentOfCounter(value, version?.content);
      const origin = originOf(plan.write);
      // Only the increment that creates the counter sets its TTL, which starts no later than `latest` (clock + skew).
      version =
        version === undefined
          ? versionOf(withContent(plan, content), { timestamp, latest: assigned.latest, actor })
          : { ...version, timestamp, actor, writeId: identity.writeId, content, origin };
      counter.value = value;
      counter.window.add(identity, { timestamp, value });
      setOutcome(member, { kind: "counted", timestamp, value }, version);
      timestamp = (timestamp + 1) as HlcTimestamp;
    }
    const key = this.#members[0]?.plan.key;
    if (key === undefined || version === undefined || version === live) return undefined;
    // Increments stay out of the recent writes, from which they would evict every other write within milliseconds.
    return {
      registerValue: encodeRecord(key, version, counter.recent),
      window: counter.window.encode(),
    };
  }

  /** A replica may have accepted this round, so the members that it counts may take effect even if it fails. */
  markUnknown(): void {
    for (const member of this.#members) {
      if (member.outcome?.kind === "counted") markProposed(member, member.outcome.timestamp);
    }
  }

  /** Called after `apply` or a true `changesNothing`, which set every outcome. */
  responses(decided: StrongRecord, acked: number): readonly SequencerResponse[] {
    return this.#members.map((member) => {
      const { plan, outcome = UNMET, expiresAt } = member;
      if (outcome.kind === "unmet") return { kind: "unmet", record: decided, acked };
      if (outcome.kind === "locked") return outcome;
      if (outcome.kind === "known") this.#modules.telemetry.metrics.knownWrites.with().add();
      // Of the outcomes that remain, only a `Rejection` has no timestamp.
      if (!("timestamp" in outcome)) {
        return { kind: "failed", error: incrementError(outcome, plan.write, expiresAt) };
      }
      const { timestamp } = outcome;
      const isReplay = outcome.kind === "known" ? isReplayOf(member, timestamp) : undefined;
      const effects = { counter: outcome.value, expiresAt, isReplay };
      return { kind: "written", timestamp, acked, context: NOTHING_SEEN, effects };
    });
  }

  failures(error: KvError): readonly SequencerResponse[] {
    // This errs on the safe side: if any member may have been applied, all report an unknown outcome.
    const isUnknown = this.#members.some(({ unknownSince }) => unknownSince !== undefined);
    const outcome = isUnknown ? "unknown" : "not-applied";
    return this.#members.map((member) => failureOf(member, error, outcome));
  }

  #counterIn(
    { registerValue, window, history, intents }: Register,
    live: Version | undefined,
  ): CounterState {
    return {
      window: new IncrementWindow(window ?? EMPTY_BYTES, this.#modules.windowLimits()),
      history,
      recent: registerValue?.recent ?? EMPTY_BYTES,
      live,
      locked: lockedOutcome({ intents }),
      value: counterOf(live?.content),
    };
  }
}

const UNMET: Outcome = { kind: "unmet" };

/**
 * What happens to the member if it is next. `new`: it passes every check, and `apply` will count it. The write id is
 * checked first, so that the retry of an applied increment succeeds even if the key is now locked or at its maximum.
 */
function evaluate(
  member: BatchedIncrement,
  { window, history, recent, live, locked, value }: CounterState,
): Outcome | { readonly kind: "new"; readonly value: number } {
  // The id belongs to a write that was not an increment.
  if (findRecent(recent, member.identity.idHash) !== undefined) return { kind: "reused" };
  // Any verdict but `new` means that it was applied before, that its id is reused, or that neither can be ruled out.
  const verdict = lookUpIncrement(window, member, () => history(member.plan));
  if (verdict.kind !== "new") return verdict;
  if (locked !== undefined) return locked;
  if (!isMet(member.plan.write.condition, live)) return UNMET;
  // `mustNotGrow`: the bucket has reached its quota, so the key may not take more bytes than before the batch.
  if (member.plan.write.mustNotGrow === true && !addsNothing(member.plan.write, live))
    return { kind: "bucket-full" };
  const sum = sumOf(value, member.increment);
  return sum.kind === "counted" ? { kind: "new", value: sum.value } : sum;
}

/** @param current the key's version after the member's turn */
function setOutcome(
  member: BatchedIncrement,
  outcome: Outcome,
  current: Version | undefined,
): void {
  member.outcome = outcome;
  member.expiresAt =
    outcome.kind === "known"
      ? expiryLeftBy(member.plan, outcome.timestamp, current)
      : current?.expiresAt;
  // Its earlier attempt may have taken effect, so if this proposal fails, it must report "unknown", not "not-applied".
  if (outcome.kind === "known") markUnknown(member, outcome.timestamp);
}
