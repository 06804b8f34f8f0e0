import { msOfTimestamp } from "../hlc.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { withoutDead } from "./siblings/dead-siblings.ts";
import type { KvRecord } from "./record.ts";
import { encodeSiblings } from "./siblings/siblings-record.ts";
import type { SiblingsRecord } from "./siblings/siblings-record.ts";
import type { Version } from "./version.ts";

/**
 * Whether a replica may garbage-collect the record, given that no version up to the cluster GC watermark can reappear.
 * It may if the record is a tombstone, or a value that has expired by every clock. `siblings` and `strong` records are
 * kept, because they also contain a causal context or promised ballots.
 */
export function isCollectable(record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
  if (record.mode !== "lww" || record.stamp > clusterWatermark) return false;
  return (
    record.version.content === undefined || isExpiredEverywhere(record.version, clusterWatermark)
  );
}

/** Whether a `siblings` or `strong` record has an expired value for {@link withoutExpired} or a proposal to remove. */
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
 * Whether the version had expired when the slowest clock showed the watermark. The timestamp is checked too: if all
 * clocks were ahead at that time, a later write can have an expiry below the watermark, but its timestamp is above it.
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
