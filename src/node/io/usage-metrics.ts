import { isMonitoringUser, mayReadAll } from "../../core/access/permissions.ts";
import type { User } from "../../core/access/users.ts";
import type { BucketName } from "../../core/ids.ts";
import {
  logicalUsage,
  quotaUsedBytes,
  totalUsage,
  type MemberUsage,
  type Usage,
} from "../../core/usage/usage.ts";
import { METRICS } from "../../ports/metrics.ts";
import { MIRROR_METRIC_NAMES } from "./mirror-metrics.ts";
import type { SystemTelemetry } from "./telemetry.ts";

// Publishes the sizes of buckets as gauges, and hides them from the users that may not read the whole bucket.

/** Limits the cardinality of the label `bucket`. The buckets with the least data share one series. */
const BUCKETS_MAX = 100;
/** Not a valid bucket name. */
const OTHER_BUCKETS = "(other)";

const GAUGES = [
  { field: "keys", bucket: "bucketKeys", node: "storedKeys" },
  { field: "bytes", bucket: "bucketBytes", node: "storedBytes" },
  { field: "tombstones", bucket: "bucketTombstones", node: "storedTombstones" },
] as const;

/** Sets the usage gauges. They have no series before the first count, and none for a bucket that no longer `exists`. */
export function showUsageMetrics(
  telemetry: Pick<SystemTelemetry, "replaceSeries">,
  usage: MemberUsage | undefined,
  exists: (bucket: BucketName) => boolean,
): void {
  const stored = usage?.buckets.filter(({ name }) => exists(name as BucketName)) ?? [];
  const largestFirst = stored
    .flatMap((bucket): (readonly [string, Usage])[] => {
      // An estimate of the whole bucket without replication, scaled up from this member's partitions.
      const logical = logicalUsage([bucket]);
      return logical === undefined ? [] : [[bucket.name, logical]];
    })
    .toSorted(([, a], [, b]) => b.bytes - a.bytes || b.tombstones - a.tombstones);
  const shown = largestFirst.slice(0, BUCKETS_MAX);
  const others = largestFirst.slice(BUCKETS_MAX).map(([, figures]) => figures);
  if (others.length > 0) shown.push([OTHER_BUCKETS, totalUsage(others)]);
  const fullestFirst = (usage?.quotas ?? [])
    .map((one) => ({ labels: [one.name], value: quotaUsedBytes([one]) / one.quotaBytes }))
    .toSorted((a, b) => b.value - a.value);
  telemetry.replaceSeries("bucketQuotaUsed", fullestFirst.slice(0, BUCKETS_MAX));
  telemetry.replaceSeries(
    "bucketHistoryBytes",
    shown.flatMap(([name, { historyBytes: value }]) => (value ? { labels: [name], value } : [])),
  );
  const total = totalUsage(stored);
  for (const { field, bucket, node } of GAUGES) {
    telemetry.replaceSeries(
      bucket,
      shown.map(([name, figures]) => ({ labels: [name], value: figures[field] })),
    );
    telemetry.replaceSeries(node, usage === undefined ? [] : [{ labels: [], value: total[field] }]);
  }
}

const NAMES = [
  ...GAUGES.flatMap(({ bucket, node }) => [METRICS[bucket].name, METRICS[node].name]),
  METRICS.bucketQuotaUsed.name,
  METRICS.bucketHistoryBytes.name,
  ...MIRROR_METRIC_NAMES,
];
/** One line of these metrics. The node's totals match too, without a bucket, so they are hidden as well. */
const BUCKET_SERIES = new RegExp(
  `^(?:${NAMES.join("|")})(?:\\{bucket="([^"]*)".*\\})? .*\\n`,
  "gm",
);

/** Removes the usage and mirror series of buckets that the user may not read in full, except for a monitoring user. */
export function metricsVisibleTo(user: User, exposition: string): string {
  if (user.grants === undefined || isMonitoringUser(user)) return exposition;
  return exposition.replaceAll(BUCKET_SERIES, (line, bucket: string | undefined) =>
    bucket !== undefined && mayReadAll(user, bucket as BucketName) ? line : "",
  );
}
