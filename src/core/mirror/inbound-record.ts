import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import type { Dot } from "../version/dot.ts";
import { hasNoValue } from "../version/gc-eligibility.ts";
import type { LwwRecord } from "../version/lww/lww-record.ts";
import type { KvRecord } from "../version/record.ts";
import type { ActorEntry, SiblingsRecord } from "../version/siblings/siblings-record.ts";
import { withChanges } from "../version/siblings/siblings.ts";
import { staleSiblings, withOmitted } from "../version/stale-siblings.ts";
import type { InboundFence } from "./mirror.ts";

// A site has had everything that the peer had up to the inbound fence. A version up to the fence of which it has no
// trace is therefore one of two things:
//
// - Superseded here, and the proof is pruned or collected. The page that carries it was delayed for that long.
// - A late write: never acknowledged, and brought back to the peer by an old disk after the fence had passed it.
//
// Storing the first resurrects a value. Dropping the second makes the sites differ, and its discards would remove a
// value without a successor. The record does not show which it is, but the peer does: a proof goes only after a majority
// of the peer's replicas have it. So a version is late if the peer sends it in response to a request that was made
// after this site had found no trace of it.

interface InboundLimits extends Pick<InboundFence, "start" | "fence"> {
  /** Up to which this site prunes the bucket's version vectors. */
  readonly pruneUpTo: HlcTimestamp | undefined;
}

export interface FilteredRecord {
  /** undefined if there is nothing to store. */
  readonly record: KvRecord | undefined;
  /** Its versions up to the fence of which this site has no trace. It may be stored only if these are late writes. */
  readonly unknown: readonly Dot[];
}

const NOTHING: FilteredRecord = { record: undefined, unknown: [] };

/** Whether {@link filterInbound} depends on the local record. It does not for a record that is entirely above the fence. */
export function needsLocalRecord(
  record: LwwRecord | SiblingsRecord,
  { start, fence, pruneUpTo }: InboundLimits,
): boolean {
  if (record.mode === "lww") return record.timestamp > start && record.timestamp <= fence;
  return (
    record.lastWriteAt > start &&
    (record.lastWriteAt <= fence ||
      staleSiblings(record, undefined, fence).length > 0 ||
      prunedEntries(record, pruneUpTo).length > 0)
  );
}

/**
 * What a site stores of a record from its peer.
 *
 * @param local what a majority of this site's replicas store, if {@link needsLocalRecord}
 */
export function filterInbound(
  key: RecordKey,
  record: LwwRecord | SiblingsRecord,
  local: KvRecord | undefined,
  inbound: InboundLimits,
): FilteredRecord {
  if (record.mode === "siblings")
    return filterSiblings(key, record, local?.mode === "siblings" ? local : undefined, inbound);
  if (record.timestamp > inbound.fence) return { record, unknown: [] };
  const isNewer =
    local === undefined ? !hasNoValue(record, inbound.fence) : record.timestamp > local.timestamp;
  return isNewer && record.timestamp > inbound.start
    ? { record, unknown: record.versions }
    : NOTHING;
}

function filterSiblings(
  key: RecordKey,
  record: SiblingsRecord,
  local: SiblingsRecord | undefined,
  { start, fence, pruneUpTo }: InboundLimits,
): FilteredRecord {
  const missing = staleSiblings(record, local, fence);
  const unknown = missing.filter(
    (value) =>
      value.timestamp > start &&
      !value.isDeadAt(fence) &&
      !isDiscarded(value, local?.entries ?? []),
  );
  const discardsLocal = (entries: readonly ActorEntry[]): boolean =>
    local?.siblings.some((value) => isDiscarded(value, entries)) === true;
  if (record.lastWriteAt <= fence && unknown.length === 0 && !discardsLocal(record.entries))
    return NOTHING;
  const omitted = missing.filter((value) => !unknown.includes(value));
  const remaining = withOmitted(key, record, omitted);
  // The entry of a late write may be due for pruning, but must first discard the local value.
  if (remaining.prunedUpTo === undefined || discardsLocal(prunedEntries(remaining, pruneUpTo)))
    return { record: remaining, unknown };
  // A target sequences no writes, so nothing else would prune its records.
  return {
    record: withChanges(key, remaining, { prunedUpTo: pruneUpTo ?? remaining.prunedUpTo }),
    unknown,
  };
}

function prunedEntries(
  { entries }: SiblingsRecord,
  pruneUpTo: HlcTimestamp = NO_TIMESTAMP,
): readonly ActorEntry[] {
  return entries.filter(({ supersededAt }) => (supersededAt ?? Infinity) <= pruneUpTo);
}

function isDiscarded({ actor, timestamp }: Dot, entries: readonly ActorEntry[]): boolean {
  return entries.some((entry) => entry.actor === actor && timestamp <= entry.discarded);
}
