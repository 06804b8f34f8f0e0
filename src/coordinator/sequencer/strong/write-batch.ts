import { NOTHING_SEEN } from "../../../core/causal/vector-clock.ts";
import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import { reusedIdError } from "../../../core/attempts/derived-id.ts";
import type { KvError } from "../../../core/errors.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import type { WritePurpose } from "../../../core/limits/free-space.ts";
import { growthError } from "../../../core/usage/quota.ts";
import { addsNothing, reserveWriteOf } from "../../../core/usage/reserve-writes.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import { encodeRecord, type LwwRecord } from "../../../core/version/lww/lww-record.ts";
import {
  withNewestEntry,
  findRecent,
  hasEvicted,
  recentOf,
  type KnownWrite,
} from "../../../core/version/recent-writes.ts";
import { isMet, namesVersion } from "../../../core/version/strong/condition.ts";
import { encodeStrong, type StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { WriteEffects } from "../../../core/version/update.ts";
import type { Version } from "../../../core/version/version.ts";
import { versionOf, type AssignedTimestamp } from "../../quorum/assign-timestamp.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import { writeFailure } from "../../quorum/replicate.ts";
import { findEarlierAttempt, lockedOutcome, type Prepared } from "./prepared.ts";
import { effectsOf, effectivePlan, withKeptTtl } from "./next-version.ts";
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
import { expiryLeftBy, removalHashOf } from "./replay.ts";
import { NO_INTENTS, type LockState } from "../../../core/version/strong/intent-list.ts";

/**
 * `written`: this round applies the write. `known`: an earlier attempt or round did. `unmet`: its condition failed, or
 * a touch (a write that only changes the TTL) found no value. `locked`: a transaction holds the key.
 */
type Outcome =
  | {
      readonly kind: "written" | "known";
      readonly timestamp: HlcTimestamp;
      readonly effects: WriteEffects | undefined;
    }
  /** `found` is the key's state at the member's turn, which later members may replace. */
  | { readonly kind: "unmet"; readonly found: LwwRecord | undefined }
  | { readonly kind: "locked"; readonly locks: LockState }
  | { readonly kind: "failed"; readonly error: KvError };

/**
 * One client request (`plan`) in the batch: a write, a read, or a repair (a read that always proposes the value again).
 * `unknownSince` is set once a round may have applied it: from then on, a failure must be reported as "outcome
 * unknown".
 */
interface Member extends BatchMember {
  readonly plan: SequencerPlan;
  /** Its outcome if the latest round is decided. undefined for a read, and for an unmet write in a skipped proposal. */
  outcome: Outcome | undefined;
}

/**
 * The puts, deletes, touches and reads of a `strong` key that share one Paxos proposal. In each round, `apply` takes
 * the writes in order of arrival. It skips a write whose id was applied before, checks the condition against the writes
 * before it, and creates the version. Only the last version is stored. Reads take effect after all the writes.
 *
 * A round is one try at the proposal, on the register that its prepare phase has found (`prepared`). `live` is that
 * register's version, unless it is deleted or expired. Retries are recognised by their write id: the record lists the
 * latest ids (its recent writes), and the replicas keep those that were evicted from it in their write histories.
 */
export class WriteBatch implements OperationBatch {
  /**
   * The class of the accept request. A nearly full disk and a read-only mirror refuse `client`, but not `repair`. It is
   * `client` whenever a write is applied, so that a mirror refuses deletes too. A full disk still takes deletes and
   * leases, which it recognises by the record.
   */
  purpose: WritePurpose;
  readonly preparePurpose: WritePurpose;
  readonly writes: readonly SequencerPlan[];
  readonly #members: readonly Member[];
  readonly #modules: BatchModules;

  constructor(plans: readonly SequencerPlan[], modules: BatchModules) {
    this.writes = plans.filter(({ action }) => action === "write");
    // A prepare request does not show that a delete or a lease will follow. So those, and batches of only reads,
    // prepare as `repair`, which a nearly full disk still accepts.
    const mayUseReserve = this.writes.every((plan) => reserveWriteOf(plan.write) !== undefined);
    this.preparePurpose = mayUseReserve ? "repair" : "client";
    this.purpose = this.preparePurpose;
    this.#members = plans.map((plan) => ({ plan, unknownSince: undefined, outcome: undefined }));
    this.#modules = modules;
  }

  /**
   * Whether the proposal can be skipped: no member would write, is a repair, or is the retry of an applied write, which
   * only `apply` reports as `known`. If so, it also sets the members' outcomes.
   */
  changesNothing(prepared: Prepared, live: Version | undefined): boolean {
    const locked = lockedOutcome(prepared);
    for (const { plan } of this.#members) {
      if (plan.action === "repair") return false;
      if (locked === undefined && wouldWrite(plan, live)) return false;
      if (findEarlierAttempt(prepared, plan) !== undefined) return false;
    }
    // Without a transaction's lock the outcome stays undefined, which `responses` reports as `unmet`.
    for (const member of this.#members) member.outcome = locked;
    return true;
  }

  /**
   * Sets each write's outcome. A write is `written` if it passes these checks, in this order:
   *
   * 1. It is not a repetition (`repetitionOutcome`). This comes first, because its own effect could fail its condition.
   * 2. No transaction holds the key.
   * 3. Its condition holds.
   * 4. Any other attempt by the client is ruled out, and it stays within the quota.
   *
   * @param initial `live` before the first write
   * @param assigned the first version's timestamp, and `latest`, a cap on the time from which a TTL counts
   * @returns the register's next value; undefined if no write was applied
   */
  apply(
    prepared: Prepared,
    initial: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined {
    const { actor } = this.#modules.timestamps;
    const { agedUpTo } = this.#modules.windowLimits();
    let { registerValue } = prepared;
    let live = initial;
    let { timestamp } = assigned;
    for (const member of this.#members) {
      const { plan } = member;
      if (plan.action !== "write") continue;
      member.outcome =
        repetitionOutcome(member, prepared, registerValue, live) ?? lockedOutcome(prepared);
      if (member.outcome !== undefined) continue;
      if (!wouldWrite(plan, live)) {
        member.outcome = { kind: "unmet", found: registerValue };
        continue;
      }
      member.outcome = otherAttemptFailure(plan, prepared) ?? quotaFailure(plan, live);
      if (member.outcome !== undefined) continue;
      const dot = { timestamp, latest: assigned.latest, actor };
      const version = withKeptTtl(
        versionOf(effectivePlan(plan, live), dot, prepared.ballot),
        plan,
        live,
      );
      const { idHash } = plan.write.identity;
      const contentHash = (live && removalHashOf(plan.write)) ?? plan.write.identity.contentHash;
      const recent = withNewestEntry(
        registerValue?.recent ?? EMPTY_BYTES,
        recentOf(timestamp, { idHash, contentHash }),
        agedUpTo,
      );
      member.outcome = { kind: "written", timestamp, effects: effectsOf(version, live) };
      registerValue = encodeRecord(plan.key, version, recent);
      live = version.content === undefined ? undefined : version;
      // One timestamp was assigned to the batch. Each further version takes the next, so that they stay in order.
      timestamp = (timestamp + 1) as HlcTimestamp;
    }
    const hasWritten = registerValue !== prepared.registerValue;
    this.purpose = hasWritten ? "client" : this.preparePurpose;
    return hasWritten ? { registerValue } : undefined;
  }

  /** Called if a replica may have accepted the proposal, which another proposer could then complete. */
  markUnknown(): void {
    for (const member of this.#members) {
      if (member.outcome?.kind === "written") markProposed(member, member.outcome.timestamp);
    }
  }

  responses(decided: StrongRecord, acked: number): readonly SequencerResponse[] {
    return this.#members.map(({ plan, outcome }) => {
      // A read succeeds with `unmet`, because that is the response that carries the register.
      if (plan.action !== "write") return { kind: "unmet", record: decided, acked };
      if (outcome === undefined || outcome.kind === "unmet") {
        const found = outcome === undefined ? decided.registerValue : outcome.found;
        return { kind: "unmet", record: unmetRecordOf(plan.key, decided, found), acked };
      }
      if (outcome.kind === "failed" || outcome.kind === "locked") return outcome;
      if (outcome.kind === "known") this.#modules.telemetry.metrics.knownWrites.with().add();
      const { timestamp, effects } = outcome;
      return { kind: "written", timestamp, acked, context: NOTHING_SEEN, effects };
    });
  }

  failures(error: KvError): readonly SequencerResponse[] {
    return this.#members.map((member) => failureOf(member, error));
  }
}

/**
 * The outcome of a write that was applied before, or that an earlier round may have applied; otherwise undefined.
 *
 * @param registerValue the register's value after the members before this one
 */
function repetitionOutcome(
  member: Member,
  prepared: Prepared,
  registerValue: LwwRecord | undefined,
  live: Version | undefined,
): Outcome | undefined {
  const { plan } = member;
  // The register as it was found comes first, because the members before this one may have evicted the id since.
  const known = findEarlierAttempt(prepared, plan) ?? findInBatch(plan, prepared, registerValue);
  if (known !== undefined) return knownOutcome(member, known, live);
  return earlierRoundFailure(member, prepared);
}

/** Another attempt of the same write among the members that this round has applied so far. */
function findInBatch(
  { write }: SequencerPlan,
  prepared: Prepared,
  registerValue: LwwRecord | undefined,
): KnownWrite | undefined {
  if (registerValue === undefined || registerValue === prepared.registerValue) return undefined;
  return findRecent(registerValue.recent, write.identity.idHash);
}

function knownOutcome(member: Member, known: KnownWrite, live: Version | undefined): Outcome {
  const { identity } = member.plan.write;
  const removalHash = removalHashOf(member.plan.write);
  if (known.contentHash !== identity.contentHash && known.contentHash !== removalHash)
    return { kind: "failed", error: reusedIdError(identity) };
  const { timestamp } = known;
  // If the proposal fails after all, this member must not be reported as not applied.
  markUnknown(member, timestamp);
  const effects: WriteEffects = {
    expiresAt: expiryLeftBy(member.plan, timestamp, live),
    removed: removalHash === undefined ? undefined : known.contentHash === removalHash,
    earlier: live?.timestamp === timestamp ? "current" : "superseded",
    isReplay: isReplayOf(member, timestamp),
  };
  return { kind: "known", timestamp, effects };
}

/**
 * Fails a member that an earlier round may have applied, if the register no longer shows whether it did. Say round 1
 * reached one replica and was preempted, and other proposers have made 16 writes since. The id is then missing from the
 * recent writes whether or not they built on round 1, so applying the member now could apply it twice. The write
 * histories did not have it either, but that is no proof for every write: some are never looked up (`RegisterHistory`).
 */
function earlierRoundFailure(
  { plan, unknownSince: timestamp }: Member,
  { registerValue }: Prepared,
): Outcome | undefined {
  if (timestamp === undefined || registerValue === undefined) return undefined;
  if (!hasEvicted(registerValue.recent, timestamp)) return undefined;
  const detail =
    "later writes evicted this write id from the key's history, so its outcome is unknown";
  const facts = { outcome: "unknown", needed: plan.w, acked: 0, timestamp, detail } as const;
  const error = writeFailure(plan, facts);
  return { kind: "failed", error };
}

function wouldWrite(plan: SequencerPlan, live: Version | undefined): boolean {
  if (plan.write.update?.kind === "touch" && live === undefined) return false;
  return plan.action === "write" && isMet(plan.write.condition, live);
}

/**
 * Fails a write if the replicas cannot rule out that another attempt of it was applied. A write with `If-Match` needs
 * no such proof: its condition holds, so the key has not changed since the client read it.
 */
function otherAttemptFailure(plan: SequencerPlan, { history }: Prepared): Outcome | undefined {
  const { kind } = history(plan);
  if (kind === "absent" || namesVersion(plan.write.condition)) return undefined;
  const detail =
    "the key's replicas cannot tell whether another attempt of this write was applied, so this one was not; read the key to find out";
  // `in-doubt`: a replica has stored the id, but perhaps in an abandoned proposal. Otherwise the write histories do not
  // reach back far enough. `not-applied` describes only this attempt: for a retry, `writeFailure` reports "unknown".
  const outcome = kind === "in-doubt" ? "unknown" : "not-applied";
  return {
    kind: "failed",
    error: writeFailure(plan, { outcome, needed: plan.w, acked: 0, detail }),
  };
}

/**
 * A bucket that has reached its quota accepts only writes that do not enlarge their key (`mustNotGrow`). The
 * coordinator has checked that, but the key may have changed since.
 */
function quotaFailure(plan: SequencerPlan, live: Version | undefined): Outcome | undefined {
  if (plan.write.mustNotGrow !== true || addsNothing(plan.write, live)) return undefined;
  return { kind: "failed", error: growthError() };
}

/** What a failed condition found. Its coordinator needs the ETag and the recent writes, but not the value. */
function unmetRecordOf(
  key: RecordKey,
  { promised, accepted }: StrongRecord,
  found: LwwRecord | undefined,
): StrongRecord {
  const content = found?.version.content && { ...found.version.content, value: EMPTY_BYTES };
  const registerValue = found && encodeRecord(key, { ...found.version, content }, found.recent);
  return encodeStrong(key, { promised, accepted, intents: NO_INTENTS, registerValue });
}
