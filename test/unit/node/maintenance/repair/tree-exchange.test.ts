// In a tree exchange, a replica compares its Merkle trees with a peer's and pulls the records of the
// leaves whose hashes differ.

import { expect, onTestFinished, test, vi } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { Scrub } from "../../../../../src/node/maintenance/repair/scrub.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, keysOfPartitionZero, writeOf } from "../../support.ts";

const EXCHANGE_INTERVAL_MS = 10_000;
const KEYS = keysOfPartitionZero(400);
const [KEY = ""] = KEYS;
const ANTI_ENTROPY_ON = {
  antiEntropyKeysPerSecond: 1_000,
  antiEntropyEveryMs: EXCHANGE_INTERVAL_MS,
};

/** Only n3 repairs, and only with its trees: n1 and n2 keep no hints, and the key-by-key pass (scrub) is off. */
async function restartN3AndExchangeTrees(cluster: VirtualCluster): Promise<void> {
  const scrub = vi.spyOn(Scrub.prototype, "wake").mockReturnValue();
  onTestFinished(() => scrub.mockRestore());
  cluster.requests.length = 0;
  await cluster.run(cluster.node(3).start(ANTI_ENTROPY_ON));
  await cluster.time.advance(3_000);
}

async function putAll(
  cluster: VirtualCluster,
  keys: readonly string[],
  value: string,
): Promise<void> {
  await cluster.run(Promise.all(keys.map((key) => cluster.node(1).put(key, value))));
  await cluster.time.advance(500);
}

async function withN3Down(
  keys: readonly string[],
  options: VirtualClusterOptions = {},
): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open(options);
  await putAll(cluster, keys, "old");
  cluster.node(3).kill();
  return cluster;
}

function requestCount({ requests }: VirtualCluster, kind: string): number {
  return requests.filter((request) => request.kind === kind).length;
}

test.for(["lww", "siblings", "strong"] as const)(
  "a restarted replica pulls the small and large records that it missed (%s)",
  async (mode) => {
    const bucket = mode === "siblings" ? ({ mode, blindWrites: "sibling" } as const) : { mode };
    const cluster = await withN3Down(["changed", "same"], { bucket });
    await putAll(cluster, ["changed", "created"], "new");
    await putAll(cluster, ["large"], "v".repeat(20_000));
    await restartN3AndExchangeTrees(cluster);
    expect(cluster.divergentKeys(["changed", "created", "large", "same"])).toEqual([]);
    // One exchange with each of the two peers.
    expect(cluster.node(3).telemetry.count("treeExchanges", "verified")).toBe(2);
  },
);

test("a Merkle tree exchange finds one missed delete among 400 keys by reading fewer than 20 records", async () => {
  const cluster = await withN3Down(KEYS);
  const n1 = cluster.node(1);
  await cluster.run(n1.delete(KEY));
  const before = n1.disk.read.values;
  await restartN3AndExchangeTrees(cluster);
  expect(cluster.divergentKeys(KEYS)).toEqual([]);
  expect(n1.disk.read.values - before).toBeLessThan(20);
});

test("a Merkle tree exchange fetches 400 missed writes in two requests", async () => {
  const cluster = await withN3Down([]);
  await putAll(cluster, KEYS, "new");
  await restartN3AndExchangeTrees(cluster);
  expect(cluster.divergentKeys(KEYS)).toEqual([]);
  expect([requestCount(cluster, "read-many"), requestCount(cluster, "read")]).toEqual([2, 0]);
});

test("identical replicas need one Merkle tree request per peer, even if buckets have different replication factors", async () => {
  const cluster = await VirtualCluster.open();
  for (const n of [1, 2, 3]) {
    const bucket = parseBucketName(`n-${n}`);
    await cluster.run(
      cluster.node(1).change({ kind: "put", name: bucket, properties: { n }, expect: "absent" }),
    );
    for (let i = 0; i < 10; i++)
      await cluster.run(cluster.node(1).put(`${i}`, "v", { bucket, w: n }));
  }
  cluster.node(3).kill();
  await restartN3AndExchangeTrees(cluster);
  expect(requestCount(cluster, "tree")).toBe(2);
});

test("once a Merkle tree exchange has found that only the peer is stale, the next one does not reread those keys", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await putAll(cluster, [KEY], "old");
  cluster.cut([n1], [n2, n3]);
  await cluster.run(n3.put(KEY, "new"));
  n3.kill();
  cluster.heal([n1], [n2, n3]);
  await restartN3AndExchangeTrees(cluster);
  const before = n1.disk.read.values;
  await cluster.time.advance(EXCHANGE_INTERVAL_MS);
  // Two exchanges with each of the two peers.
  expect(n3.telemetry.count("treeExchanges", "verified")).toBe(4);
  expect([n1.disk.read.values - before, requestCount(cluster, "read-many")]).toEqual([0, 0]);
});

test("a peer rebuilds its Merkle tree if the tree does not match its stored records", async () => {
  const cluster = await withN3Down(KEYS);
  await putAll(cluster, [KEY], "new");
  // Changes n1's record without updating its tree.
  cluster.node(1).disk.overwrite(storageKeyOf(KEY), writeOf(KEY, "older").record.bytes);
  await restartN3AndExchangeTrees(cluster);
  expect(cluster.node(1).telemetry.count("treeMismatches")).toBe(1);
  // The value on each node's disk, in node order.
  expect(cluster.valuesOnDisk(KEY)[2]).toBe("new");
});
