import { json } from "node:stream/consumers";
import { getHeapSnapshot } from "node:v8";
import { expect, test } from "vitest";
import type { VirtualCluster } from "../../support/virtual/virtual-cluster.ts";
import {
  expectLatestValues,
  expectLevel,
  liveOneDay,
  NEW_KEYS_PER_DAY,
  openCluster,
  type Sample,
} from "./days.ts";

const DAYS = 365;
/** The journal of the Merkle trees is a ring, which this workload fills in about 215 days. */
const LEVEL_FROM_DAY = 240;

/**
 * The kinds of heap objects that hold data. V8's compiled code keeps growing for a long time, and hash tables jump between two capacities.
 */
const DATA_TYPES = new Set(["object", "string", "closure", "number"]);

interface HeapSnapshot {
  readonly snapshot: { readonly meta: { node_fields: string[]; node_types: [string[]] } };
  readonly nodes: readonly number[];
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

test("after a year of daily crashes, expiries and deletes, nothing has grown and no write was refused", async () => {
  const cluster = await openCluster();
  const samples: Sample[] = [];
  let levelHeapBytes = 0;
  for (let day = 0; day < DAYS; day++) {
    samples.push(await liveOneDay(cluster, day));
    if (day === LEVEL_FROM_DAY) levelHeapBytes = await heapBytesOf(cluster);
  }

  expectLevel(samples, LEVEL_FROM_DAY, ["storedBytes", "records", "largestRecordBytes"]);
  // Less than the smallest leak: a Map entry with a string for each key since then.
  const keysSince = (DAYS - LEVEL_FROM_DAY) * NEW_KEYS_PER_DAY;
  expect((await heapBytesOf(cluster)) - levelHeapBytes).toBeLessThan(64 * keysSince);
  await expectLatestValues(cluster, DAYS);
});
