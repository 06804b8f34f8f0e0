import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import type { Dot } from "../version/dot.ts";
import { hasNoValue } from "../version/gc-eligibility.ts";
import type { LwwRecord } from "../version/lww/lww-record.ts";
import type { KvRecord } from "../version/record.ts";
import type { ActorEntry } from "../causal/vector-clock.ts";
import type { SiblingsRecord } from "../version/siblings/siblings-record.ts";
import { withChanges } from "../version/siblings/siblings.ts";
import { staleSiblings, withOmitted } from "../version/stale-siblings.ts";
import type { InboundFence } from "./mirror.ts";

// Decides what a site stores of an `lww` or `siblings` record that arrives from its peer.
//
// This site has received what a quorum of the peer's replicas had up to a timestamp, the inbound fence. A version above
// the fence is simply merged. A version up to the fence of which this site has no trace is one of two things:
//
// - Superseded. A response with k=v at timestamp 100 is delayed. Meanwhile another member stores v and then its delete,
//   the fence rises to 200, and the tombstone is collected. Storing v now would resurrect it.
// - A late write. k=v at 100 reached only one of the peer's replicas, which went down and returns after the fence has
//   reached 200. Dropping v would make the sites differ for ever. With siblings, a later record would also discard the
//   values that v superseded, without bringing v.
//
// The record does not show which it is, but a second request does. This site collects a tombstone only after a majority
// of the peer's replicas have it, so from then on the peer cannot send the superseded version. A version is therefore a
// late write if the peer sends it in response to a request that was made after this site had found no trace of it. This
// file finds such versions, and `coordinator/mirror/record-writer.ts` has them requested again.

/**
 * `fence` is the inbound fence, and `start` its value when this site began to receive. Versions up to `start` are
 * always dropped: this site may have collected their tombstones without waiting for the peer.
 */
interface InboundLimits extends Pick<InboundFence, "start" | "fence"> {
  /** This site's GC watermark for version vector entries (see {@link prunableEntries}); undefined if it prunes none. */
  readonly pruneUpTo: HlcTimestamp | undefined;
}

interface FilteredRecord {
  /** undefined if there is nothing to store. */
  readonly record: KvRecord | undefined;
  /** Its versions up to the fence of which this site has no trace. It may be stored only if these are late writes. */
  readonly unknown: readonly Dot[];
}

const NOTHING: FilteredRecord = { record: undefined, unknown: [] };

/**
 * Whether the caller must read the local record for {@link filterInbound}. It need not for a record that is entirely
 * above the fence and has nothing to prune, nor for one whose last write is at or below `start`, which is dropped.
 */
export function needsLocalRecord(
  record: LwwRecord | SiblingsRecord,
  { start, fence, pruneUpTo }: InboundLimits,
): boolean {
  if (record.mode === "lww") return record.timestamp > start && record.timestamp <= fence;
  if (record.lastWriteAt <= start) return false;
  if (record.lastWriteAt <= fence) return true;
  // Without a local record, `staleSiblings` gives all of the record's values up to the fence.
  const hasValuesUpToFence = staleSiblings(record, undefined, fence).length > 0;
  return hasValuesUpToFence || prunableEntries(record, pruneUpTo).length > 0;
}

/**
 * What this site stores of a record from its peer.
 *
 * @param local what a majority of this site's replicas store, if {@link needsLocalRecord}
 */
export function filterInbound(
  key: RecordKey,
  record: LwwRecord | SiblingsRecord,
  local: KvRecord | undefined,
  inbound: InboundLimits,
): FilteredRecord {
  if (record.mode === "lww") return filterLww(record, local, inbound);
  return filterSiblings(key, record, local?.mode === "siblings" ? local : undefined, inbound);
}

function filterLww(
  record: LwwRecord,
  local: KvRecord | undefined,
  { start, fence }: InboundLimits,
): FilteredRecord {
  if (record.timestamp > fence) return { record, unknown: [] };
  if (record.timestamp <= start) return NOTHING;
  // Up to the fence, a tombstone or an expired value is of no use to a site that has no record of the key.
  const isNewer =
    local === undefined ? !hasNoValue(record, fence) : record.timestamp > local.timestamp;
  return isNewer ? { record, unknown: record.versions } : NOTHING;
}

function filterSiblings(
  key: RecordKey,
  record: SiblingsRecord,
  local: SiblingsRecord | undefined,
  { start, fence, pruneUpTo }: InboundLimits,
): FilteredRecord {
  // `staleSiblings` gives the peer's values up to the fence that `local` lacks. Each may be a late write (`unknown`),
  // unless it is no newer than `start`, it had expired by the fence, or the local version vector supersedes it.
  const missing = staleSiblings(record, local, fence);
  const unknown = missing.filter(
    (value) =>
      value.timestamp > start &&
      !value.isDeadAt(fence) &&
      !isSuperseded(value, local?.entries ?? []),
  );
  // An old record is dropped unless it brings a value that may be a late write, or supersedes a local one.
  if (record.lastWriteAt <= fence && unknown.length === 0 && !supersedesAny(record.entries, local))
    return NOTHING;
  // The other missing values are known to be obsolete, and are left out so that they do not come back.
  const omitted = missing.filter((value) => !unknown.includes(value));
  const remaining = withOmitted(key, record, omitted);
  // A record without `prunedUpTo` does not say when its entries were superseded, so it cannot be pruned. Nor may
  // pruning remove an entry that is still needed: if a late write B superseded A, and this site still has A, then only
  // the entry of A's actor makes the merge drop A.
  if (
    remaining.prunedUpTo === undefined ||
    supersedesAny(prunableEntries(remaining, pruneUpTo), local)
  )
    return { record: remaining, unknown };
  // `prunedUpTo` makes merges leave out the entries superseded by then, so it must be this site's watermark. Client
  // writes normally set it, but a read-only site has none.
  return {
    record: withChanges(key, remaining, { prunedUpTo: pruneUpTo ?? remaining.prunedUpTo }),
    unknown,
  };
}

/**
 * The version vector entries that pruning would remove. An entry without values is a tombstone for its actor's
 * versions, and `supersededAt` is the timestamp of that tombstone.
 */
function prunableEntries(
  { entries }: SiblingsRecord,
  pruneUpTo: HlcTimestamp = NO_TIMESTAMP,
): readonly ActorEntry[] {
  return entries.filter(({ supersededAt }) => (supersededAt ?? Infinity) <= pruneUpTo);
}

function supersedesAny(entries: readonly ActorEntry[], local: SiblingsRecord | undefined): boolean {
  return local !== undefined && local.siblings.some((value) => isSuperseded(value, entries));
}

/** An entry supersedes its actor's versions up to the timestamp `discarded`. */
function isSuperseded({ actor, timestamp }: Dot, entries: readonly ActorEntry[]): boolean {
  return entries.some((entry) => entry.actor === actor && timestamp <= entry.discarded);
}
