import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import { mergePages } from "../listing/merge-pages.ts";
import type { ListPage } from "../messages/list.ts";
import { compareVersions } from "../version/lww/lww.ts";
import type { KvRecord } from "../version/record.ts";
import type { Version, VersionRef } from "../version/version.ts";
import { refInName, versionIn } from "./entry.ts";
import { refOf, refText } from "./origin.ts";
import { markerIn, type StoredMarker } from "./purge-marker.ts";
import {
  isEmptiedSibling,
  isExpiryTombstone,
  lastWriteOf,
  replacedVersions,
} from "./replacement.ts";

/** What one replica has of a key: its current record, and a page of its entries that was read after that. */
export interface ReplicaHistory {
  readonly node: NodeId;
  readonly record: KvRecord | undefined;
  readonly page: ListPage;
}

/** A version that some replica stores. In a `strong` bucket, its proposal may have been abandoned. */
export interface StoredVersion {
  readonly ref: VersionRef;
  /** Without its value if it has `holders`. */
  readonly version: Version;
  readonly valueBytes: number;
  /** undefined if it is current. */
  readonly replacedAt: HlcTimestamp | undefined;
  /** The replicas whose entry has the value; undefined if `version` has it. */
  readonly holders: readonly NodeId[] | undefined;
}

/** All versions of a key in a range of timestamps. */
export interface Slice {
  /** Newest first. */
  readonly versions: readonly StoredVersion[];
  /** The versions that a purge has erased on some replica. */
  readonly purged: readonly VersionRef[];
  /** Versions up to this timestamp belong to the next slice; undefined if there is none. */
  readonly rest: HlcTimestamp | undefined;
  /** Only the first slice has it. */
  readonly marker: StoredMarker | undefined;
}

interface SliceBounds {
  /** The key's current record when the read began. Later versions are left out. */
  readonly head: KvRecord;
  readonly upTo: HlcTimestamp;
  readonly now: HlcTimestamp;
}

/**
 * Merges the responses of a quorum.
 *
 * The current records count as much as the entries. Say that A is on n1 and n2, and its successor on n2 and n3. Only n2
 * has an entry for A, so a read of n1 and n3 finds A only as the outdated record of n1.
 *
 * A slice never ends between two versions with one timestamp, so it is empty if they fill the page.
 */
export function sliceOf(responses: readonly ReplicaHistory[], bounds: SliceBounds): Slice {
  const { head, now } = bounds;
  const { entries, marker, purged, rest } = mergeEntries(responses, bounds.upTo);
  // Each step overrides the one before: a record has the value at hand, and the head is current.
  const versions = new Map(entries.map((entry) => [refText(entry.ref), entry]));
  const add = (version: Version, replacedAt: HlcTimestamp | undefined): void => {
    const [ref, valueBytes] = [refOf(version), version.content?.value.length ?? 0];
    versions.set(refText(ref), { ref, version, valueBytes, replacedAt, holders: undefined });
  };
  for (const { record } of responses)
    for (const each of record === undefined ? [] : replacedVersions(record, head, now))
      add(each.version, each.replacedAt);
  for (const version of currentVersions(head)) add(version, undefined);
  for (const ref of purged) versions.delete(refText(ref));
  const upTo = Math.min(bounds.upTo, lastWriteOf(head));
  const isInSlice = ({ timestamp }: VersionRef): boolean =>
    timestamp <= upTo && timestamp > (rest ?? NO_TIMESTAMP);
  return {
    versions: [...versions.values()]
      .filter(({ ref }) => isInSlice(ref))
      .toSorted((a, b) => compareVersions(b.version, a.version)),
    purged: purged.filter(isInSlice),
    rest,
    marker,
  };
}

/** The record's values and deletes, without the traces of values that have expired. */
export function currentVersions({ mode, versions }: KvRecord): readonly Version[] {
  if (mode === "lww") return versions;
  const isTrace = mode === "strong" ? isExpiryTombstone : isEmptiedSibling;
  return versions.filter((version) => !isTrace(version));
}

function mergeEntries(
  responses: readonly ReplicaHistory[],
  upTo: HlcTimestamp,
): Omit<Slice, "versions"> & { readonly entries: readonly StoredVersion[] } {
  const merged = mergePages(
    responses.map(({ node, page }) => ({
      ended: page.ended,
      entries: page.entries.flatMap(({ key, value: record, valueBytes = 0 }) =>
        record.mode === "lww" ? { key, value: { node, record, valueBytes } } : [],
      ),
    })),
  );
  const entries: StoredVersion[] = [];
  const purged: VersionRef[] = [];
  let marker: StoredMarker | undefined;
  for (const { key, values } of merged.entries) {
    const ref = refInName(key);
    const withValue = values.filter(({ record }) => !record.version.origin?.isValueDropped);
    const [latest] = (withValue.length > 0 ? withValue : values).toSorted(
      (a, b) => b.record.timestamp - a.record.timestamp,
    );
    if (latest === undefined) continue;
    if (ref === undefined) marker = markerIn(latest.record);
    else if (values.some(({ record }) => !record.isEntry)) purged.push(ref);
    else {
      const holders = withValue.map(({ node }) => node);
      entries.push({
        ref,
        ...versionIn(ref, latest.record),
        valueBytes: latest.valueBytes,
        holders,
      });
    }
  }
  const rest = merged.through && (refInName(merged.through)?.timestamp ?? upTo);
  return { entries, marker, purged, rest };
}
