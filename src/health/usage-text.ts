import type { KeyMetadata } from "../client/calls/list-page.ts";
import type { BucketUsage, ClusterUsage, UsageFigures } from "../core/usage/cluster-usage.ts";
import { sizeText } from "../core/config/byte-size.ts";

const DAY_MS = 86_400_000;
/** Younger figures are shown without their age. */
const AGE_SHOWN_MS_MIN = 10_000;

/** The time that a value has left, such as `5 min`. */
export function ttlText(expiresAt: string, nowMs: number): string {
  const ms = Date.parse(expiresAt) - nowMs;
  if (ms <= 0) return "expired";
  return ms < 2 * DAY_MS ? durationText(ms) : `${Math.ceil(ms / DAY_MS)} d`;
}

/** A value's media type without parameters, or the number of siblings. */
export function typeText({ contentType, siblingCount }: KeyMetadata): string | undefined {
  return siblingCount === undefined ? contentType?.split(";")[0] : `${siblingCount} siblings`;
}

/** The keys, size and tombstones as table cells; dashes if they are unknown. */
export function usageCells(figures: UsageFigures | undefined): readonly [string, string, string] {
  const { keys = null, bytes = null, tombstones = null } = figures ?? {};
  return [
    keys?.toLocaleString("en") ?? "-",
    bytes === null ? "-" : sizeText(bytes),
    tombstones?.toLocaleString("en") ?? "-",
  ];
}

/** The size of a bucket's history; a dash if it has none. */
export function historyText(bucket: BucketUsage | undefined): string {
  return bucket?.historyBytes ? sizeText(bucket.historyBytes) : "-";
}

/** `45% of 1.0 GiB`; a dash without a quota. */
export function quotaText(bucket: BucketUsage | undefined): string {
  if (bucket?.quota === undefined) return "-";
  const { bytes, usedBytes } = bucket.quota;
  return `${Math.floor((100 * usedBytes) / bytes)}% of ${sizeText(bytes)}${usedBytes >= bytes ? " (full)" : ""}`;
}

/** Sentences that say why the figures are partial or old; none if they are neither. */
export function usageCaveats({ nodes }: ClusterUsage): readonly string[] {
  const missing = nodes.flatMap(({ node, reason }) =>
    reason === null ? [] : `${node} (${reason})`,
  );
  const ageMs = Math.max(0, ...nodes.map((node) => node.ageMs ?? 0));
  return [
    ...(missing.length === 0
      ? []
      : [`The sizes are partial, and extrapolated without ${missing.join(", ")}.`]),
    ...(ageMs < AGE_SHOWN_MS_MIN
      ? []
      : [`The sizes were counted up to ${durationText(ageMs)} ago; a new count is scheduled.`]),
  ];
}

const MINUTE_MS = 60_000;

/** Rounds up to a single unit, because the duration is an estimate. */
export function durationText(ms: number): string {
  if (ms < MINUTE_MS) return `${Math.max(1, Math.ceil(ms / 1_000))} s`;
  return ms < 120 * MINUTE_MS
    ? `${Math.ceil(ms / MINUTE_MS)} min`
    : `${Math.ceil(ms / (60 * MINUTE_MS))} h`;
}
