import { assert } from "../../../core/assert.ts";
import { timestampAfter, type HlcTimestamp } from "../../../core/hlc.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import { isExpiredEverywhere } from "../../../core/version/gc-eligibility.ts";
import { encodeRecord, type LwwRecord } from "../../../core/version/lww/lww-record.ts";
import { timestampOfBallot, type Ballot } from "../../../core/version/strong/ballot.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { RegisterHistory } from "./register-history.ts";
import { findRecent, newestListed, type KnownWrite } from "../../../core/version/recent-writes.ts";
import { locksKey } from "../../../core/version/strong/intent.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import type { LockState } from "../../../core/version/strong/intent-list.ts";

/**
 * The result of the Paxos prepare phase for a `strong` key, on which the accept phase builds the next value. A majority
 * has promised this ballot, and has accepted nothing newer than `registerValue`. Besides the value, it lists the ids of
 * the latest writes (`recent`), so that a retry is not applied twice.
 */
export interface Prepared extends LockState {
  readonly ballot: Ballot;
  /** undefined: the key was never written, or its register was garbage-collected. */
  readonly registerValue: LwwRecord | undefined;
  /** Only for a counter: its recent increments, encoded, by which a retried one is recognised. */
  readonly window: Uint8Array | undefined;
  /**
   * The latest time at which the lease in `registerValue` ends; undefined if it has none, or that is unknown. It is on
   * this node's monotonic clock that stops during a suspend (`awakeNow`).
   */
  readonly leaseEndsAt: number | undefined;
  /** A majority has accepted `registerValue` under one ballot. */
  readonly isDecided: boolean;
  /** None of the majority had accepted any proposal. */
  readonly isNew?: boolean;
  /** Looks up the write ids that `registerValue` no longer lists. */
  readonly history: RegisterHistory;
  /**
   * This node has made every proposal for the key since this instant. So its local write history has every write id
   * that was evicted from the register since then, and a lookup of those needs no other replica.
   */
  readonly proposerSince: Instant;
}

/**
 * The timestamp of a new version. It is above those of all earlier versions, whatever the clocks say.
 *
 * It is also at least the ballot's timestamp. That is above the write fence, up to which replicas reject client writes,
 * and so above the GC watermark, up to which they collect tombstones and expired values. So the new version supersedes
 * even those that were collected, and is never mistaken for one that may be collected.
 *
 * @param own a timestamp from this node's clock
 */
export function nextTimestamp(
  { ballot, registerValue }: Prepared,
  own: HlcTimestamp,
): HlcTimestamp {
  // The recent writes can be newer than the version: a rejected transaction adds an entry, but no version.
  const stored =
    registerValue === undefined
      ? 0
      : Math.max(registerValue.timestamp, newestListed(registerValue.recent));
  // Minus 1, because the result is above `newest` and may equal the ballot's timestamp.
  const newest = Math.max(stored, timestampOfBallot(ballot) - 1) as HlcTimestamp;
  return timestampAfter({ own, newest });
}

/** An earlier attempt of the write that was applied to the register. */
export function findEarlierAttempt(
  { registerValue, history }: Prepared,
  plan: SequencerPlan,
): KnownWrite | undefined {
  const listed = registerValue && findRecent(registerValue.recent, plan.write.identity.idHash);
  if (listed !== undefined) return listed;
  const earlier = history(plan);
  return earlier.kind === "applied" ? earlier.write : undefined;
}

/** The outcome of any new write while a transaction holds the key. */
export function lockedOutcome({
  intents,
}: LockState): { readonly kind: "locked"; readonly locks: LockState } | undefined {
  return intents.some(locksKey) ? { kind: "locked", locks: { intents } } : undefined;
}

/** The tombstone that replaces an expired value. It derives from the value alone, so all proposers make the same. */
export function expiryOf(key: RecordKey, { version, recent }: LwwRecord): LwwRecord {
  assert(version.expiresAt !== undefined, "only a version with a TTL expires");
  const { actor, writeId } = version;
  // The lowest timestamp that supersedes the value. A clock reading would differ between proposers.
  const timestamp = (version.timestamp + 1) as HlcTimestamp;
  return encodeRecord(
    key,
    { timestamp, actor, writeId, content: undefined, expiresAt: undefined },
    recent,
  );
}

/**
 * Replaces a value that had expired by the GC watermark with its tombstone, whatever this node's clock says. Other
 * replicas may have collected the value, and a read may have found the key absent. A proposer whose clock was set back
 * would otherwise revive it from a replica that still has it.
 */
export function withoutCollectable(
  key: RecordKey,
  registerValue: LwwRecord | undefined,
  watermark: HlcTimestamp,
): LwwRecord | undefined {
  return registerValue && isExpiredEverywhere(registerValue.version, watermark)
    ? expiryOf(key, registerValue)
    : registerValue;
}
