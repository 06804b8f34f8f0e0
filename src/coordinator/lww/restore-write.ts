// The writes of a restore, which must not replace what clients write meanwhile. An `lww` bucket cannot check and write
// in one step, so these writes are backdated instead.
//
// Invariant: such a write is ordered below every client write of its key that began after the restore's start and is
// above the write fence. So the timestamp query never raises its timestamp: the newest one there may belong to a client
// write in flight, which a read does not see yet. Only these do, and client writes exceed them too: the write fence,
// the bucket's `writeAbove`, and a version from before the start.

import { withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../../core/hlc.ts";
import type { ActorId } from "../../core/ids.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import { recentOf } from "../../core/version/recent-writes.ts";
import { isExpired } from "../../core/version/version.ts";
import {
  assignPromptly,
  versionOf,
  type AssignedTimestamp,
  type WriteModules,
} from "../quorum/assign-timestamp.ts";
import { confirmKnown } from "../retries/known-write.ts";
import { queryTimestamp } from "../quorum/query-timestamp.ts";
import { read, type ReadModules } from "../quorum/quorum-read.ts";
import { checkConnected, replicate, type Written } from "../quorum/replicate.ts";
import type { WritePlan } from "../quorum/write-plan.ts";

/** Covers slow clocks, and the client writes that were in flight at the start. */
const BACKDATE_MS = 60_000;
/** Loses the tie if a client's clock is so slow that its write, too, takes the successor of the same timestamp. */
const LOWEST_ACTOR = "0".repeat(24) as ActorId;

export interface RestoreModules extends ReadModules, WriteModules {
  /** The highest write fence that this node knows of. Replicas reject client writes up to theirs. */
  readonly highestFence: () => number;
}

/** The timestamp that a restore writes just above. It has read the key, so it knows any version up to this one. */
function restoreBase(start: number, { highestFence, timestamps }: RestoreModules): HlcTimestamp {
  const backdated = Math.min(start, timestamps.reading()) - timestampOfMs(BACKDATE_MS);
  return Math.max(backdated, highestFence()) as HlcTimestamp;
}

function restoredRecord(plan: WritePlan, base: number, now: AssignedTimestamp): LwwRecord {
  const timestamp = (Math.max(base, plan.limits.writeAbove) + 1) as HlcTimestamp;
  // The TTL still counts from now.
  const version = versionOf(plan, { ...now, actor: LOWEST_ACTOR });
  return encodeRecord(
    plan.key,
    { ...version, timestamp },
    recentOf(timestamp, plan.write.identity),
  );
}

/** @throws KvError `condition-unmet` if it finds that a client has written or deleted the key */
export async function writeRestored(
  start: number,
  plan: WritePlan,
  modules: RestoreModules,
): Promise<Written> {
  const now = await assignPromptly(plan, modules.timestamps);
  const query = await queryTimestamp(plan, undefined, modules);
  const { witnesses } = query;
  if (witnesses.length > 0) return confirmKnown(plan, { witnesses, attempt: undefined }, modules);
  let base: number = restoreBase(start, modules);
  if (query.newest > base) {
    const r = withoutExtra(query.acked, plan);
    base = Math.max(base, await replaceableTimestamp(start, { ...plan, r }, modules));
  }
  checkConnected(plan, modules);
  const record = restoredRecord(plan, base, now);
  const { timestamp } = record;
  const acked = await replicate(plan, { record, timestamp, purpose: "client" }, modules);
  return { version: { timestamp, writeId: plan.write.identity.writeId }, acked };
}

/** Reads the key's version. @throws KvError `condition-unmet` unless the restore may replace it */
async function replaceableTimestamp(
  start: number,
  plan: WritePlan,
  modules: RestoreModules,
): Promise<HlcTimestamp> {
  const { record, clock } = await read({ ...plan, readRepair: "blocking" }, modules);
  const version = record?.versions[0];
  if (version === undefined) return NO_TIMESTAMP;
  const { timestamp } = version;
  const hasValue = version.content !== undefined && !isExpired(version, clock);
  // A tombstone from the future was written while a clock was wrong, and so is not known to be recent.
  const isReplaceable = hasValue
    ? plan.write.content === undefined && timestamp <= start
    : timestamp <= start || timestamp > modules.timestamps.latest(timestamp);
  if (isReplaceable) return timestamp;
  throw new KvError(
    "condition-unmet",
    "a client has written or deleted the key during the restore",
  );
}
