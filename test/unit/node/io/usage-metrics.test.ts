import { expect, test } from "vitest";
import { ANYBODY, rightsOfRole } from "../../../../src/core/access/users.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { showMirrorMetrics } from "../../../../src/node/io/mirror-metrics.ts";
import { systemTelemetry } from "../../../../src/node/io/telemetry.ts";
import { metricsVisibleTo, showUsageMetrics } from "../../../../src/node/io/usage-metrics.ts";
import { mirrorStatusOf } from "../../../support/processes/cluster-status.ts";

test("usage metrics have a series for each of the 100 largest existing buckets, and one for all others", async () => {
  const telemetry = systemTelemetry({ level: "silent", base: {} });
  const series = async (): Promise<readonly string[]> =>
    (await telemetry.scrape()).body.match(/^kv_(bucket|stored)_keys.*/gm) ?? [];
  // The node stores half of the 256 partitions, so a bucket's estimate is twice the local count.
  const half = { keys: 1, tombstones: 0, partitions: 128, sampled: false };
  const buckets = Array.from({ length: 1_000 }, (_, i) => ({ ...half, name: `b${i}`, bytes: i }));
  const usage = { buckets, ageMs: 0, partial: false };

  // The last argument says whether a bucket still exists.
  showUsageMetrics(telemetry, undefined, () => true);
  expect(await series()).toEqual([]);
  showUsageMetrics(telemetry, usage, () => true);
  // b999 down to b900, "(other)" for the remaining 900 buckets, and the node's total.
  expect(await series()).toHaveLength(102);
  expect((await series()).slice(-3)).toEqual([
    'kv_bucket_keys{bucket="b900"} 2',
    'kv_bucket_keys{bucket="(other)"} 1800',
    "kv_stored_keys 1000",
  ]);
  showUsageMetrics(telemetry, usage, (name) => name === "b1");
  expect(await series()).toEqual(['kv_bucket_keys{bucket="b1"} 2', "kv_stored_keys 1"]);
});

test("mirror metrics include only the known values of existing mirrors that the user may see", async () => {
  const telemetry = systemTelemetry({ level: "silent", base: {} });
  const series = async (...buckets: string[]): Promise<readonly string[]> => {
    const user = { ...ANYBODY, ...rightsOfRole("reader", buckets.map(parseBucketName)) };
    return metricsVisibleTo(user, (await telemetry.scrape()).body).match(/^kv_mirror_.*/gm) ?? [];
  };
  // `mirrorStatusOf()` is a healthy mirror of the bucket "shop", with the values expected below.
  showMirrorMetrics(telemetry, [
    mirrorStatusOf(),
    mirrorStatusOf({ bucket: "new", lagSeconds: null }),
  ]);
  expect(await series("shop")).toEqual([
    'kv_mirror_state{bucket="shop",role="target",state="active"} 1',
    'kv_mirror_condition{bucket="shop",condition="active"} 1',
    'kv_mirror_lag_seconds{bucket="shop"} 0.5',
    'kv_mirror_problem{bucket="shop"} 0',
    'kv_mirror_received_records{bucket="shop"} 7',
    'kv_mirror_retained_bytes{bucket="shop"} 0',
    'kv_mirror_retained_limit_bytes{bucket="shop"} 100',
    'kv_mirror_clock_offset_seconds{bucket="shop"} -0.02',
  ]);
  expect((await series("new")).join()).not.toContain("lag");
  // A user without a bucket restriction sees 8 series for "shop" and 7 for "new".
  expect(await series()).toHaveLength(15);
  showMirrorMetrics(telemetry, []);
  expect(await series()).toEqual([]);
});
