/**
 * A year in the life of a cluster. Its applications work for a few seconds a day, and the machines are suspended for
 * the rest of it, because a year of heartbeats would take days to simulate.
 */
import { json } from "node:stream/consumers";
import { getHeapSnapshot } from "node:v8";
import { expect, test } from "vitest";
import { parseBucketName, type BucketName } from "../../src/core/ids.ts";
import { parseRecordKey } from "../../src/core/record-key.ts";
import { valueOf, VirtualCluster } from "../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../support/virtual/virtual-node.ts";

const DAYS = 365;
/** The journal of the Merkle trees is a ring, which this workload fills in about 215 days. */
const LEVEL_FROM_DAY = 240;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Enough for one round of tombstone collection. */
const COLLECTION_MS = 12_000;
/** Per bucket. Half of them expire, and the others are deleted on the next day. */
const NEW_KEYS_PER_DAY = 20;
const LASTING_KEYS = ["ada", "bob", "eve"];
const BUCKETS = (["lww", "siblings", "strong"] as const).map((mode) => ({
  mode,
  bucket: parseBucketName(mode),
}));
const OPTIONS = {
  antiEntropyKeysPerSecond: 1_000,
  antiEntropyEveryMs: 20 * HOUR_MS,
  clockOffsetMaxMs: 500,
  // Collection waits out the longest request. The default of 30 s would only add heartbeats to each day.
  requestTimeoutMaxMs: 2_000,
  // The default cache would not fill up in a year at this rate.
  recordCacheBytes: 64 * 1024,
};

/**
 * The kinds of heap objects that hold data. V8's compiled code keeps growing for a long time, and hash tables jump between two capacities.
 */
const DATA_TYPES = new Set(["object", "string", "closure", "number"]);

interface HeapSnapshot {
  readonly snapshot: { readonly meta: { node_fields: string[]; node_types: [string[]] } };
  readonly nodes: readonly number[];
}

interface Sample {
  readonly storedBytes: number;
  readonly records: number;
  readonly largestRecordBytes: number;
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
    Array.from({ length: NEW_KEYS_PER_DAY / 2 }, (_, i) => [
      node.put(`session/${day}/${i}`, "v".repeat(100), { bucket, ttlSeconds: 3_600 }),
      node.put(`order/${day}/${i}`, "v".repeat(100), { bucket }),
      day === 0 ? undefined : replace(node, { bucket, key: `order/${day - 1}/${i}` }, undefined),
    ]),
  );
  return Promise.all(writes.flat().filter((write) => write !== undefined));
}

/** n2 and n3 take turns to crash, to lose power and to restart. n1 runs all year, so that a leak would show. */
async function liveOneDay(cluster: VirtualCluster, day: number): Promise<void> {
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

/** The bytes of live objects, without what only the test's own adapters have recorded. */
async function heapBytesOf(cluster: VirtualCluster): Promise<number> {
  cluster.requests.length = 0;
  cluster.collectedVersions.clear();
  for (const { disk, telemetry } of cluster.nodes) {
    telemetry.clearRecordings();
    // The second rotation turns the first one's log into tables.
    disk.rotateLog();
    disk.rotateLog();
  }
  const { snapshot, nodes } = (await json(getHeapSnapshot())) as HeapSnapshot;
  const {
    node_fields: fields,
    node_types: [types],
  } = snapshot.meta;
  const [typeAt, sizeAt] = [fields.indexOf("type"), fields.indexOf("self_size")];
  let bytes = 0;
  for (let at = 0; at < nodes.length; at += fields.length)
    if (DATA_TYPES.has(types[nodes[at + typeAt] ?? 0] ?? "")) bytes += nodes[at + sizeAt] ?? 0;
  return bytes;
}

function peakOf(samples: readonly Sample[], figure: keyof Sample): number {
  return Math.max(...samples.map((sample) => sample[figure]));
}

test("after a year of daily crashes, expiries and deletes, nothing has grown and no write was refused", async () => {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  for (const { bucket: name, mode } of BUCKETS)
    await cluster.run(
      cluster.node(1).change({ kind: "put", name, properties: { mode }, expect: "any" }),
    );
  const samples: Sample[] = [];
  let levelHeapBytes = 0;
  for (let day = 0; day < DAYS; day++) {
    await liveOneDay(cluster, day);
    samples.push(sampleOf(cluster));
    if (day === LEVEL_FROM_DAY) levelHeapBytes = await heapBytesOf(cluster);
  }

  const [before, last] = [samples.slice(LEVEL_FROM_DAY - 14, LEVEL_FROM_DAY), samples.slice(-14)];
  for (const figure of ["storedBytes", "records", "largestRecordBytes"] as const)
    expect(peakOf(last, figure), figure).toBeLessThanOrEqual(1.05 * peakOf(before, figure));
  // Less than the smallest leak: a Map entry with a string for each key since then.
  const keysSince = (DAYS - LEVEL_FROM_DAY) * NEW_KEYS_PER_DAY * BUCKETS.length;
  expect((await heapBytesOf(cluster)) - levelHeapBytes).toBeLessThan(64 * keysSince);
  for (const { bucket } of BUCKETS) {
    for (const key of LASTING_KEYS) {
      const read = await cluster.run(cluster.node(1).get(key, { bucket }));
      expect(valueOf(read), `${bucket}/${key}`).toBe(`evening ${DAYS - 1}`);
    }
    const { keys } = await cluster.run(cluster.node(1).list({ bucket, prefix: "order/" }));
    expect(keys, `the live orders in ${bucket}`).toHaveLength(NEW_KEYS_PER_DAY / 2);
  }
  const visits = cluster.node(1).get("visits", { bucket: parseBucketName("strong") });
  expect(valueOf(await cluster.run(visits))).toBe(String(3 * DAYS));
});
