// Merkle trees are stored as checkpoints plus a journal of updates. `trees.of(0)` returns the trees
// of partition 0. `trees.install(0, …)` replaces them, and the next batch stores their checkpoint.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../../src/core/buckets/bucket.ts";
import { loadForest } from "../../../../../../src/node/replica/store/trees/tree-journal.ts";
import { keysOfPartitionZero, ReplicaHarness, writeOf } from "../../../support.ts";

test("a Merkle tree loaded from disk counts each write once, whether it came before, with or after a checkpoint", async () => {
  const harness = await ReplicaHarness.open();
  const { storage, trees } = harness.store;
  for (const [at, key] of keysOfPartitionZero(3).entries()) {
    // Adds a checkpoint to the batch of the second write.
    if (at === 1) trees.install(0, new Map(trees.of(0)));
    harness.write(writeOf(key, "v"));
    await harness.settle();
  }
  const recovered = (await loadForest(storage)).of(0).trees.get(DEFAULT_BUCKET);
  expect(recovered).toMatchObject({ keys: 3, root: trees.of(0)?.get(DEFAULT_BUCKET)?.root });
});

test("a rebuilt Merkle tree is saved with the next batch of writes", async () => {
  const harness = await ReplicaHarness.open();
  const { trees } = harness.store;
  trees.install(0, new Map());
  expect(trees.hasUnsaved).toBe(true);
  harness.write(writeOf("k", "v"));
  await harness.settle();
  expect(trees.hasUnsaved).toBe(false);
});
