import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";
import type { SiblingsRecord } from "../version/siblings/siblings-record.ts";
import { amended } from "../version/siblings/siblings.ts";
import { staleSiblings, withOmitted } from "../version/siblings/stale-siblings.ts";

interface Inbound {
  /** The mirror's inbound fence. */
  readonly fence: HlcTimestamp;
  /** What a majority of this site's replicas store, if {@link needsLocalRecord}. */
  readonly local: KvRecord | undefined;
  /** Up to which this site prunes the bucket's version vectors. */
  readonly pruneUpTo: HlcTimestamp | undefined;
}

/** Whether the record has both a write above the fence, and an older value that may be superseded here. */
export function needsLocalRecord(record: SiblingsRecord, fence: HlcTimestamp): boolean {
  return record.lastWriteAt > fence && staleSiblings(record, undefined, fence).length > 0;
}

/**
 * What a site stores of a `siblings` record from its peer; undefined if nothing.
 *
 * Invariant: no value at or below the inbound fence is added. This site has had all of them. If it lacks one, it has
 * superseded it, and may have pruned the entry or collected the record that says so. A page can be delayed for that long.
 */
export function inboundSiblings(
  key: RecordKey,
  record: SiblingsRecord,
  { fence, local, pruneUpTo }: Inbound,
): SiblingsRecord | undefined {
  if (record.lastWriteAt <= fence) return undefined;
  const left = withOmitted(key, record, staleSiblings(record, local, fence));
  if (left.prunedUpTo === undefined || pruneUpTo === undefined) return left;
  // A target sequences no writes, so nothing else would prune its records.
  return amended(key, left, { prunedUpTo: pruneUpTo });
}
