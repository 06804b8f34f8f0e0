import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { merge } from "../version/merge.ts";
import { metadataOf } from "../version/record-metadata.ts";
import { digestOf } from "../version/record.ts";
import type { KvRecord } from "../version/record.ts";
import { isExpired } from "../version/version.ts";

/** What several replicas hold of a key, without its values. */
export interface ReplicaVersions {
  readonly key: RecordKey;
  /** Of each replica that told; undefined: it holds nothing. */
  readonly outlines: readonly (KvRecord | undefined)[];
}

export function mergedOf({ key, outlines }: ReplicaVersions): KvRecord | undefined {
  return outlines.reduce<KvRecord | undefined>(
    (all, outline) => (outline === undefined ? all : merge(key, all, outline)),
    undefined,
  );
}

/** Whether as many replicas hold the same as is needed for it to stay. Otherwise a read has to see to that. */
export function isSettled(held: ReplicaVersions, holders: number, now: HlcTimestamp): boolean {
  const merged = mergedOf(held);
  if (merged?.mode === "strong" && !isDecided(merged, now)) return false;
  const digest = digestOf(merged);
  return held.outlines.filter((outline) => digestOf(outline) === digest).length >= holders;
}

/** Whether what was read is as new as all that the replicas told. */
export function covers(found: KvRecord | undefined, held: ReplicaVersions): boolean {
  const told = mergedOf(held);
  // The versions of a register follow one another by ballots, and a read has just decided which is the last.
  if (told === undefined || told.mode === "strong") return true;
  if (found === undefined) return told.versions.every(({ content }) => content === undefined);
  const outline = metadataOf(held.key, found);
  return digestOf(merge(held.key, outline, told)) === digestOf(outline);
}

function isDecided(record: Extract<KvRecord, { mode: "strong" }>, now: HlcTimestamp): boolean {
  const isOpen = record.held !== undefined && !record.isUncontested;
  return !isOpen && !record.versions.some((version) => isExpired(version, now));
}
