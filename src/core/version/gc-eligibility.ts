import { msOfTimestamp } from "../hlc.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { withoutDead } from "./siblings/dead-siblings.ts";
import type { KvRecord } from "./record.ts";
import { encodeSiblings } from "./siblings/siblings-record.ts";
import type { SiblingsRecord } from "./siblings/siblings-record.ts";
import type { Version } from "./version.ts";

/**
 * Whether a replica may garbage-collect the record. It may if the record is not above the watermark, and is a tombstone
 * or a value that has expired by every member's clock. `siblings` and `strong` records are kept, because they also
 * contain a causal context or promised ballots.
 *
 * @param clusterWatermark the cluster GC watermark (docs/glossary.md): a past reading of the slowest member's clock. Up
 * to this timestamp, every replica has every write and accepts no new one, so no older version can reappear.
 */
export function isCollectable(record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  if (record.mode !== "lww" || record.stamp > clusterWatermark) return false;
  return (
    record.version.content === undefined || isExpiredEverywhere(record.version, clusterWatermark)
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
  { entries, recent }: SiblingsRecord,
  clusterWatermark: HlcTimestamp,
): SiblingsRecord {
  const left = withoutDead(entries, ({ version }) =>
    isExpiredEverywhere(version, clusterWatermark),
  );
  return encodeSiblings(key, left, recent);
}

/**
 * Whether the version had already expired when the slowest member's clock showed the watermark.
 *
 * The expiry alone is not enough. Suppose that all clocks were ahead of real time when the watermark was taken, and
 * were then set back. A value written after that can have an expiry below the watermark although it is still live. Its
 * timestamp is above the watermark, because replicas accept no lower one, so the timestamp is checked too.
 */
function isExpiredEverywhere(
  { stamp, expiresAt }: Version,
  clusterWatermark: HlcTimestamp,
): boolean {
  return (
    expiresAt !== undefined &&
    stamp <= clusterWatermark &&
    expiresAt <= msOfTimestamp(clusterWatermark)
  );
}
