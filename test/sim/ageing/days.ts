/**
 * The days in the life of a cluster. Its applications work for a few seconds a day, and the machines are suspended for
 * the rest of it, because a year of heartbeats would take days to simulate.
 */
import { expect } from "vitest";
import { parseBucketName, type BucketName } from "../../../src/core/ids.ts";
import { parseRecordKey } from "../../../src/core/record-key.ts";
import { valueOf, VirtualCluster } from "../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../support/virtual/virtual-node.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Enough for one round of tombstone collection. */
const COLLECTION_MS = 12_000;
/** Per day. Half of them expire, and the others are deleted on the next day. */
const NEW_KEYS_PER_BUCKET = 20;
const LASTING_KEYS = ["ada", "bob", "eve"];
const BUCKETS = (["lww", "siblings", "strong"] as const).map((mode) => ({
  mode,
  bucket: parseBucketName(mode),
}));
export const NEW_KEYS_PER_DAY = NEW_KEYS_PER_BUCKET * BUCKETS.length;
const OPTIONS = {
  antiEntropyKeysPerSecond: 1_000,
  antiEntropyEveryMs: 20 * HOUR_MS,
  clockOffsetMaxMs: 500,
  // Collection waits out the longest request. The default of 30 s would only add heartbeats to each day.
  requestTimeoutMaxMs: 2_000,
  // The default cache would not fill up in a year at this rate.
  recordCacheBytes: 64 * 1024,
};

export interface Sample {
  readonly storedBytes: number;
  readonly records: number;
  readonly largestRecordBytes: number;
}

export async function openCluster(): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  for (const { bucket: name, mode } of BUCKETS)
    await cluster.run(
      cluster.node(1).change({ kind: "put", name, properties: { mode }, expect: "any" }),
    );
  return cluster;
}

/** Reads the key and overwrites it, or deletes it, as an application that resolves siblings does. */
async function replace(
  node: VirtualNode,
  { bucket, key }: { readonly bucket: BucketName; readonly key: string },
  value: string | undefined,
): Promise<void> {
  const { context } = await node.get(key, { bucket });
  await (value === undefined
    ? node.delete(key, { bucket, context })
    : node.put(key, value, { bucket, context }));
}

function updateLastingKeys(node: VirtualNode, value: string): Promise<unknown> {
  const updates = BUCKETS.flatMap(({ bucket }) =>
    LASTING_KEYS.map((key) => replace(node, { bucket, key }, value)),
  );
  return Promise.all([
    ...updates,
    node.increment("visits", {}, { bucket: parseBucketName("strong") }),
  ]);
}

function churn(node: VirtualNode, day: number): Promise<unknown> {
  const writes = BUCKETS.flatMap(({ bucket }) =>
    Array.from({ length: NEW_KEYS_PER_BUCKET / 2 }, (_, i) => [
      node.put(`session/${day}/${i}`, "v".repeat(100), { bucket, ttlSeconds: 3_600 }),
      node.put(`order/${day}/${i}`, "v".repeat(100), { bucket }),
      day === 0 ? undefined : replace(node, { bucket, key: `order/${day - 1}/${i}` }, undefined),
    ]),
  );
  return Promise.all(writes.flat().filter((write) => write !== undefined));
}

/** n2 and n3 take turns to crash, to lose power and to restart. n1 runs all year, so that a leak would show. */
export async function liveOneDay(cluster: VirtualCluster, day: number): Promise<Sample> {
  const steady = cluster.node(1);
  const victim = cluster.node(2 + (day % 2));
  await cluster.run(churn(cluster.node(1 + (day % 3)), day));
  await cluster.run(updateLastingKeys(victim, `morning ${day}`));
  if (day % 7 === 0) await cluster.run(victim.stop());
  else if (day % 3 === 0) victim.losePower();
  else victim.kill();
  await cluster.run(updateLastingKeys(steady, `noon ${day}`));
  await cluster.run(victim.start());
  await untilServing(cluster);
  await cluster.run(updateLastingKeys(victim, `evening ${day}`));
  // The write fence passes the day's writes in the evening, and the nightly scrub lets the nodes collect them.
  await suspend(cluster, 2 * HOUR_MS);
  await suspend(cluster, DAY_MS - (cluster.time.now() % DAY_MS));
  await cluster.time.advance(COLLECTION_MS);
  return sampleOf(cluster);
}

async function suspend(cluster: VirtualCluster, ms: number): Promise<void> {
  for (const { clock } of cluster.nodes) clock.pause();
  await cluster.time.advance(ms);
  for (const { clock } of cluster.nodes) clock.resume();
  await untilServing(cluster);
}

async function untilServing(cluster: VirtualCluster): Promise<void> {
  await cluster.time.advance(2_000);
  await cluster.untilConnected();
  await cluster.untilInSync();
}

function sampleOf({ nodes }: VirtualCluster): Sample {
  const entries = nodes.flatMap(({ disk }) => disk.entries());
  const records = entries.filter(([key]) => parseRecordKey(key) !== undefined);
  return {
    storedBytes: entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0),
    records: records.length,
    largestRecordBytes: Math.max(...records.map(([, value]) => value.length)),
  };
}

function peakOf(samples: readonly Sample[], figure: keyof Sample): number {
  return Math.max(...samples.map((sample) => sample[figure]));
}

/** Compares the last two weeks with the two weeks before `fromDay`. */
export function expectLevel(
  samples: readonly Sample[],
  fromDay: number,
  figures: readonly (keyof Sample)[],
): void {
  const [before, last] = [samples.slice(fromDay - 14, fromDay), samples.slice(-14)];
  for (const figure of figures)
    expect(peakOf(last, figure), figure).toBeLessThanOrEqual(1.05 * peakOf(before, figure));
}

export async function expectLatestValues(cluster: VirtualCluster, days: number): Promise<void> {
  for (const { bucket } of BUCKETS) {
    for (const key of LASTING_KEYS) {
      const read = await cluster.run(cluster.node(1).get(key, { bucket }));
      expect(valueOf(read), `${bucket}/${key}`).toBe(`evening ${days - 1}`);
    }
    const { keys } = await cluster.run(cluster.node(1).list({ bucket, prefix: "order/" }));
    expect(keys, `the live orders in ${bucket}`).toHaveLength(NEW_KEYS_PER_BUCKET / 2);
  }
  const visits = cluster.node(1).get("visits", { bucket: parseBucketName("strong") });
  expect(valueOf(await cluster.run(visits))).toBe(String(3 * days));
}
