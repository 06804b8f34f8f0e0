import { timestampAfter, type HlcTimestamp } from "../../core/hlc.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { isExpiredEverywhere } from "../../core/version/gc-eligibility.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import { timestampOfBallot, type Ballot } from "../../core/version/strong/ballot.ts";
import type { Instant } from "../../ports/clock.ts";
import type { RegisterHistory } from "./register-history.ts";
import { findRecent, newestListed, type KnownWrite } from "../../core/version/recent-writes.ts";
import { locksKey, type Intent } from "../../core/version/strong/intent.ts";
import type { ForwardPlan } from "../rounds/forward.ts";

/** The result of the prepare phase: a majority has promised this ballot and has accepted nothing newer than `registerValue`. */
export interface Prepared {
  readonly ballot: Ballot;
  /** undefined: the key was never written, or its register was garbage-collected. */
  readonly registerValue: LwwRecord | undefined;
  readonly window: Uint8Array | undefined;
  readonly intent: Intent | undefined;
  /** By when the lease in `registerValue` ends, by this node's `awakeNow`; undefined if it has none, or that is unknown. */
  readonly leaseEndsAt: number | undefined;
  /** A majority has accepted `registerValue` under one ballot. */
  readonly isDecided: boolean;
  readonly history: RegisterHistory;
  /** This node has evicted all write ids that were applied to the register after this instant. */
  readonly proposerSince: Instant;
}

/**
 * The timestamp of a new version. It is above those of all earlier versions, whatever the clocks say. It is also
 * at least the ballot's, which is above the write fence. So it exceeds the versions that were garbage-collected, and is
 * never mistaken for one that had expired by the GC watermark.
 */
export function nextTimestamp(
  { ballot, registerValue }: Prepared,
  own: HlcTimestamp,
): HlcTimestamp {
  // A rejected transaction is listed without a version.
  const stored =
    registerValue === undefined
      ? 0
      : Math.max(registerValue.timestamp, newestListed(registerValue.recent));
  const newest = Math.max(stored, timestampOfBallot(ballot) - 1) as HlcTimestamp;
  return timestampAfter({ own, newest });
}

/** An earlier attempt of the write that was applied to the register. */
export function findEarlierAttempt(
  { registerValue, history }: Prepared,
  plan: ForwardPlan,
): KnownWrite | undefined {
  const listed = registerValue && findRecent(registerValue.recent, plan.identity.idHash);
  if (listed !== undefined) return listed;
  const earlier = history(plan);
  return earlier.kind === "applied" ? earlier.write : undefined;
}

/** The outcome of any new write while a transaction holds the key. */
export function lockedOutcome({
  intent,
}: Pick<Prepared, "intent">): { readonly kind: "locked"; readonly intent: Intent } | undefined {
  return locksKey(intent) ? { kind: "locked", intent } : undefined;
}

/** The tombstone that replaces an expired value. */
export function expiryOf(key: RecordKey, { version, recent }: LwwRecord): LwwRecord {
  const { actor, writeId } = version;
  const timestamp = (version.timestamp + 1) as HlcTimestamp;
  return encodeRecord(
    key,
    { timestamp, actor, writeId, content: undefined, expiresAt: undefined },
    recent,
  );
}

/**
 * Ends a value that had expired by the GC watermark. A majority may have collected it, and a read may have found the
 * key absent, so it must not be live again for a clock that was set back.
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
