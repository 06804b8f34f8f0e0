// Each partition of a bucket has a Merkle tree, updated with every commit. On disk, keys starting with
// "h" hold the trees and their journal, "i" the key index of large trees, and "r" the records.

import { expect, test, vi } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { MerkleTree, slotOf } from "../../../../src/core/merkle/merkle-tree.ts";
import { recordHash } from "../../../../src/core/merkle/record-hash.ts";
import { TreeBuilder } from "../../../../src/node/repair/tree-builder.ts";
import { TreeCheck } from "../../../../src/node/repair/tree-check.ts";
import { decodeMeta, encodeMeta, metaKey } from "../../../../src/node/store/meta.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { SeededRng } from "../../../../src/testing/seeded-rng.ts";
import { withPrefix, inconsistentTrees } from "../../../support/virtual/stored-trees.ts";
import { addressOf, DISK_POLL_MS, keysOfPartitionZero, ReplicaBench, writeOf } from "../support.ts";

const KEYS = keysOfPartitionZero(1_300);
const [KEY = "", OTHER = ""] = KEYS;

async function open(disk = new MemoryDisk()): Promise<ReplicaBench> {
  disk.kill();
  const bench = await ReplicaBench.open({ apartBytesMin: 200, commitQueueMax: 2_000 }, disk);
  const { store, telemetry, time } = bench;
  const modules = {
    clock: time.clock(),
    isCopying: () => false,
    onRebuilt: () => {},
    rng: new SeededRng(1),
    store,
    telemetry,
  };
  new TreeBuilder(modules).start();
  new TreeCheck({ antiEntropyKeysPerSecond: 1_000, antiEntropyEveryMs: 1 }, modules).start();
  return bench;
}

async function withOneKey(): Promise<ReplicaBench> {
  const bench = await open();
  bench.write(writeOf(KEY, "v"));
  await bench.settle();
  return bench;
}

function treeOf({ store }: ReplicaBench): MerkleTree | undefined {
  return store.trees.of(0)?.get(DEFAULT_BUCKET);
}

function purge({ store }: ReplicaBench, key: string): void {
  void store.commits.maintain({ kind: "purge", key: addressOf(key), canPurge: () => true });
}

test("a record's hash and tree slot match the golden values", () => {
  const { key, record } = writeOf("key", "value");
  expect([recordHash(key, record), slotOf(key)]).toMatchInlineSnapshot(`
    [
      -1969552505,
      3113,
    ]
  `);
});

test("trees of different sizes are compared at the coarser resolution", () => {
  const [coarse, fine] = [new MerkleTree(256), new MerkleTree(4_096)];
  for (const tree of [coarse, fine]) tree.update(4_095, -7, 1);
  fine.update(17, 5, 1);
  expect(fine.differences(coarse)).toEqual([{ first: 16, end: 32 }]);
});

test("a crash after the journal has wrapped around loses no update", async () => {
  const bench = await withOneKey();
  for (let i = 0; i < 4_200; i++) {
    bench.write(writeOf(`key-${i % 500}`, "v".repeat(i % 300), i + 1));
    await bench.settle();
  }
  expect(withPrefix(bench.disk.entries(), "h").length).toBeLessThanOrEqual(4_096 + 256);
  expect((await open(bench.disk)).store.trees.hasStale).toBe(false);
  expect(await inconsistentTrees(bench.disk)).toEqual([]);
});

test.for([1, 2, 3])(
  "a tree rebuilt during concurrent writes and purges matches the stored records (seed %i)",
  async (seed) => {
    const bench = await open();
    const rng = new SeededRng(seed);
    for (const key of KEYS) bench.write(writeOf(key, "v"));
    bench.store.trees.invalidate(0);
    bench.disk.pause = () => sleep(bench.time.clock(), 5 * rng.fraction());
    await bench.time.advance(90);
    for (let at = 2; treeOf(bench)?.isIndexed !== true && at < 1_000; at++) {
      const key = KEYS[Math.floor(rng.fraction() * 65) * 20] ?? KEY;
      if (rng.fraction() < 0.4) purge(bench, key);
      else bench.write(writeOf(key, "v".repeat(at), at));
      await bench.time.advance(1);
    }
    expect(treeOf(bench)?.segmentCount).toBe(256);
    await bench.time.advance(100);
    expect(await inconsistentTrees(bench.disk)).toEqual([]);
  },
);

test("purging all keys removes the tree and its index", async () => {
  const bench = await open();
  for (const key of KEYS) bench.write(writeOf(key, "v"));
  await bench.time.advance(1_000);
  expect(withPrefix(bench.disk.entries(), "i")).toHaveLength(KEYS.length);
  for (const key of KEYS) purge(bench, key);
  await bench.settle();
  expect([treeOf(bench), withPrefix(bench.disk.entries(), "i")]).toEqual([undefined, []]);
});

test.for([true, false])(
  "the tree matches the disk again after a batch fails for lack of space (applied: %s)",
  async (applied) => {
    const bench = await withOneKey();
    bench.disk.fail("batch", { kind: "no-space", applied });
    bench.write(writeOf(OTHER, "v"));
    await bench.settle();
    expect(treeOf(bench)).toBeUndefined();
    await bench.time.advance(5 * DISK_POLL_MS);
    expect(treeOf(bench)?.keys).toBe(withPrefix(bench.disk.entries(), "r").length);
  },
);

const STALE: Record<string, (disk: MemoryDisk) => MemoryDisk> = {
  "a run of release 0.6.0": (disk) => {
    const key = metaKey("identity");
    const identity = decodeMeta(key, disk.get(key) ?? key) as object;
    disk.overwrite(key, encodeMeta(key, { ...identity, keepsTrees: undefined }));
    return disk;
  },
  "corruption of the journal": (disk) => {
    for (const { key, value } of withPrefix(disk.entries(), "h")) disk.rot(key, value.toReversed());
    return disk;
  },
  "a salvage": (disk) => {
    const salvaged = new MemoryDisk();
    for (const { key, value } of withPrefix(disk.entries(), "r")) salvaged.overwrite(key, value);
    return salvaged;
  },
};

test.for(Object.entries(STALE))(
  "trees are rebuilt after %s, even if the next run crashes at once",
  async ([, alter]) => {
    const disk = alter((await withOneKey()).disk);
    disk.overwrite(addressOf(OTHER), writeOf(OTHER, "v").record.bytes);
    await open(disk);
    const bench = await open(disk);
    expect(bench.store.trees.of(0)).toBeUndefined();
    await bench.time.advance(1_000);
    expect(treeOf(await open(disk))?.keys).toBe(2);
    expect(await inconsistentTrees(disk)).toEqual([]);
  },
);

test("the repair of a corrupt record rebuilds its partition's trees", async () => {
  const bench = await withOneKey();
  bench.corruptRecord(KEY);
  const { key, record } = writeOf(KEY, "newer", 2);
  bench.repairFromQuorum(KEY, record);
  await bench.time.advance(1_000);
  expect(treeOf(bench)?.root).toBe(recordHash(key, record));
});

test("the scrub finds a tree that does not match the records, and only that one", async () => {
  const bench = await withOneKey();
  bench.write(writeOf("elsewhere", "v"));
  bench.disk.overwrite(addressOf(OTHER), writeOf(OTHER, "v").record.bytes);
  await bench.time.advance(3_601_000);
  expect([bench.telemetry.count("treeMismatches"), treeOf(bench)?.keys]).toEqual([1, 2]);
});

test("a tree that has grown to 4,096 segments matches the stored records after a crash", async () => {
  const bench = await open();
  for (const key of KEYS) bench.write(writeOf(key, "v"));
  await bench.time.advance(2_000);
  expect(treeOf(bench)?.segmentCount).toBe(256);
  // Only the count triggers growth, and storing that many keys would be slow.
  treeOf(bench)?.update(0, 0, 65_536);
  purge(bench, KEY);
  await bench.time.advance(2_000);
  bench.write(writeOf(OTHER, "changed", 2));
  await bench.settle();
  const tree = treeOf(await open(bench.disk));
  expect([tree?.segmentCount, tree?.keys]).toEqual([4_096, KEYS.length - 1]);
  expect(await inconsistentTrees(bench.disk)).toEqual([]);
});

test("100 corrupt records that are repaired over 50 s cost at most 5 rebuilds", async () => {
  const bench = await withOneKey();
  const scans = vi.spyOn(bench.store.trees, "observe");
  const repair = async (key: string): Promise<void> => {
    bench.corruptRecord(key);
    bench.repairFromQuorum(key, writeOf(key, "v").record);
    await bench.time.advance(500);
  };
  for (const key of KEYS.slice(2, 102)) await repair(key);
  await bench.time.advance(50_000);
  expect(scans.mock.calls.length).toBeLessThanOrEqual(5);
  expect(treeOf(bench)?.keys).toBe(101);
  expect(await inconsistentTrees(bench.disk)).toEqual([]);

  // The backoff starts again after a quiet period.
  await bench.time.advance(600_000);
  for (const key of KEYS.slice(102, 104)) await repair(key);
  await bench.time.advance(6_000);
  expect(treeOf(bench)?.keys).toBe(103);
});

test("inconsistentTrees() skips a tree only if it contains a key listed as corrupt", async () => {
  const bench = await withOneKey();
  bench.corruptRecord(KEY);
  expect(await inconsistentTrees(bench.disk, [addressOf(KEY)])).toEqual([]);
  expect(await inconsistentTrees(bench.disk, [addressOf("elsewhere")])).toEqual([
    `0/${DEFAULT_BUCKET}`,
  ]);
});
