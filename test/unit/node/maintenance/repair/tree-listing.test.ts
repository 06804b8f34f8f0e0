// Each key hashes to one of `SLOT_COUNT` slots. A leaf of a Merkle tree covers a range of slots.

import { expect, test, vi } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../../src/core/config/config.ts";
import { NO_TIMESTAMP } from "../../../../../src/core/hlc.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import { SLOT_COUNT, slotOf } from "../../../../../src/core/merkle/merkle-tree.ts";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import { Scrub } from "../../../../../src/node/maintenance/repair/scrub.ts";
import { TreeBuilder } from "../../../../../src/node/maintenance/repair/tree-builder.ts";
import { TreeReader } from "../../../../../src/node/maintenance/repair/tree-reader.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, keysOfPartitionZero, ReplicaHarness, writeOf } from "../../support.ts";

const CONFIG = firstClusterConfig(parsePeers("n1=h:1"));
/** Just enough to give the tree 256 leaves. */
const KEYS = keysOfPartitionZero(257);
const LEAF_SLOTS = SLOT_COUNT / 256;

test("listing a Merkle tree leaf returns all of its keys, whether it has none, one or several", async () => {
  const harness = await ReplicaHarness.open();
  const modules = {
    clock: harness.time.clock(),
    store: harness.store,
    telemetry: harness.telemetry,
  };
  new TreeBuilder({
    ...modules,
    clientLoad: { checkBusy: () => false },
    isCopying: () => false,
    onRebuilt: () => {},
  }).start();
  for (const key of KEYS) harness.write(writeOf(key, "v"));
  await harness.time.advance(1_000);
  const reader = new TreeReader({
    ...modules,
    self: parseNodeId("n1"),
    clusterConfig: () => CONFIG,
    isInSync: () => true,
    tombstoneGc: {
      highestWatermark: NO_TIMESTAMP,
      highestWatermarkFor: () => NO_TIMESTAMP,
      watermarkFor: () => NO_TIMESTAMP,
    },
  });
  const slots = KEYS.map((key) => slotOf(storageKeyOf(key)));
  const request = { kind: "keys", partition: 0, bucket: DEFAULT_BUCKET, after: undefined } as const;
  for (let first = 0; first < SLOT_COUNT; first += LEAF_SLOTS) {
    const end = first + LEAF_SLOTS;
    expect(await reader.respond({ ...request, slotRange: { first, end } })).toHaveProperty(
      "value.entries.length",
      slots.filter((slot) => slot >= first && slot < end).length,
    );
  }
});

test("a periodic Merkle tree exchange lists keys at no more than 10 times antiEntropyKeysPerSecond", async () => {
  const cluster = await VirtualCluster.open({ nodes: 2, bucket: { n: 2, r: 1, w: 1 } });
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  const [extraKey = "", ...sharedKeys] = KEYS.slice(0, 21);
  await cluster.run(Promise.all(sharedKeys.map((key) => n1.put(key, "v", { w: 2 }))));
  n2.kill();
  // Disables the key-by-key scrub pass, so that only tree exchanges run.
  const scrub = vi.spyOn(Scrub.prototype, "start").mockReturnValue();
  await cluster
    .run(n2.start({ antiEntropyKeysPerSecond: 1, antiEntropyEveryMs: 10_000 }))
    .finally(() => scrub.mockRestore());
  await cluster.time.advance(5_000);
  // Only n2 gets this key, so it lists the 20 keys of n1 and finds nothing to pull.
  cluster.deliveryPolicy = ({ request }) =>
    ["write", "repair"].includes(decodeRequest(request).request.kind) ? [] : [1];
  await cluster.run(n2.put(extraKey, "v"));

  const exchanges = (): number => n2.telemetry.count("treeExchanges", "verified");
  const before = exchanges();
  await cluster.time.runUntil(() => exchanges() > before);
  const listing = cluster.requests.findLast(({ kind }) => kind === "tree");
  // 20 keys at 10 keys per second take 2 s, less the pacer's burst of 50 ms.
  expect((cluster.time.now() - (listing?.at ?? NaN)) / 1_000).toBeCloseTo(1.95, 1);
});
