import { msOfTimestamp, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { withoutDead } from "./siblings/dead-siblings.ts";
import type { KvRecord } from "./record.ts";
import type { SiblingsRecord } from "./siblings/siblings-record.ts";
import { withChanges } from "./siblings/siblings.ts";
import { timestampOfBallot } from "./strong/ballot.ts";
import type { Version } from "./version.ts";

/**
 * Whether a replica may garbage-collect the record. It may if the record is not above the watermark, and is a tombstone
 * or a value that has expired by every member's clock. A register may also be empty, and must have no intent and no
 * promise above the watermark. A `siblings` record must have had no write above it, not even one that added no version.
 *
 * @param clusterWatermark the cluster GC watermark (docs/glossary.md): a past reading of the slowest member's clock. Up
 * to this timestamp, every replica has every write and accepts no new one, so no older version can reappear. For a
 * register or a `siblings` record, pass it through `TombstoneGc.watermarkFor` first.
 */
export function isCollectable(record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  if (record.timestamp > clusterWatermark) return false;
  if (record.mode === "siblings") {
    // An expired version that has lost its value looks like a tombstone, but is as young as its expiry.
    const isYoung = (version: Version): boolean =>
      version.expiresAt !== undefined && !isExpiredEverywhere(version, clusterWatermark);
    if (record.lastWriteAt > clusterWatermark || record.versions.some(isYoung)) return false;
  }
  if (record.mode === "strong") {
    if (record.intent !== undefined || timestampOfBallot(record.promised) > clusterWatermark)
      return false;
  }
  return hasNoValue(record, clusterWatermark);
}

/** Whether the record is empty, a tombstone, or a value that has expired by every member's clock. */
export function hasNoValue({ versions }: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  return versions.every(
    (version) => version.content === undefined || isExpiredEverywhere(version, clusterWatermark),
  );
}

/**
 * Whether a `siblings` or `strong` record still stores a value that has expired by every member's clock. A repair then
 * removes the value: from a `siblings` record with {@link withoutExpired}, and from a `strong` record by proposing a
 * tombstone in a Paxos round.
 */
export function hasExpired(record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  if (record.mode === "lww") return false;
  return record.versions.some(
    (version) => version.content !== undefined && isExpiredEverywhere(version, clusterWatermark),
  );
}

/** The record without the values of siblings that have expired by every clock. */
export function withoutExpired(
  key: RecordKey,
  record: SiblingsRecord,
  clusterWatermark: HlcTimestamp,
): SiblingsRecord {
  const entries = withoutDead(record.entries, ({ version }) =>
    isExpiredEverywhere(version, clusterWatermark),
  );
  return withChanges(key, record, { entries });
}

/** For a record whose values have all expired. The versions stay, because a change feed must still report them. */
export function withoutValues(key: RecordKey, record: SiblingsRecord): SiblingsRecord {
  const entries = record.entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.map(({ asTombstone }) => asTombstone),
  }));
  return withChanges(key, record, { entries });
}

/**
 * Whether the version had already expired when the slowest member's clock showed the watermark.
 *
 * The expiry alone is not enough. Suppose that all clocks were ahead of real time when the watermark was taken, and
 * were then set back. A value written after that can have an expiry below the watermark although it is still live. Its
 * timestamp is above the watermark, because replicas accept no lower one, so the timestamp is checked too.
 */
export function isExpiredEverywhere(
  { timestamp, expiresAt }: Version,
  clusterWatermark: HlcTimestamp,
): boolean {
  return (
    expiresAt !== undefined &&
    timestamp <= clusterWatermark &&
    expiresAt <= msOfTimestamp(clusterWatermark)
  );
}
