// After a rebalance, handoff cleanup deletes the keys that a node no longer replicates. A copy left
// behind would miss later deletes, and reappear if the node became a replica again.

import { expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../../src/core/ids.ts";
import type { Layout } from "../../../../../src/core/layout/layout.ts";
import { partitionOfRecordKey, recordKey } from "../../../../../src/core/record-key.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const OPTIONS = {
  requestTimeoutMaxMs: 1_000,
  requestTimeoutMs: 500,
  antiEntropyKeysPerSecond: 100_000,
  antiEntropyEveryMs: 300,
  // The minimum age at which a tombstone can be collected.
  forgetAfterMs: 1_000,
};
const TWO_REPLICA_BUCKET = parseBucketName("pairs");

const storageKeyOf = (key: string) => recordKey(TWO_REPLICA_BUCKET, parseKey(utf8(key)));

test("after a join, former replicas drop their keys of an N=2 bucket, so a later rebalance resurrects no deleted key", async () => {
  const cluster = await VirtualCluster.open({ nodes: 3, options: OPTIONS });
  const n1 = cluster.node(1);
  const properties = { n: 2, r: 2, w: 2 };
  await cluster.run(
    n1.change({ kind: "put", name: TWO_REPLICA_BUCKET, properties, expect: "absent" }),
  );
  const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
  for (const key of keys) await cluster.run(n1.put(key, "deleted", { bucket: TWO_REPLICA_BUCKET }));

  const n4 = await cluster.join();
  await cluster.untilRebalanced();
  const holds = (node: VirtualNode, key: string): boolean =>
    node.disk.get(storageKeyOf(key)) !== undefined;
  const isReplica = (layout: Layout, node: VirtualNode, key: string): boolean =>
    layout.preferenceList(partitionOfRecordKey(storageKeyOf(key)), 2).includes(node.id);
  const { layout } = n1.clusterConfig;
  const misplaced = keys.filter((key) =>
    cluster.nodes.some((node) => holds(node, key) && !isReplica(layout, node, key)),
  );

  for (const key of keys) await cluster.run(n1.delete(key, { bucket: TWO_REPLICA_BUCKET }));
  // Long enough for the tombstones to be collected.
  await cluster.time.advance(20_000);
  await cluster.run(n1.change({ kind: "remove-member", id: n4.id }));
  await cluster.time.runUntil(() => n1.clusterConfig.layout.transfer?.stage === "moving");
  const found = await cluster.run(
    Promise.all(
      keys.map(async (key) => valueOf(await n1.get(key, { bucket: TWO_REPLICA_BUCKET }))),
    ),
  );
  expect(found.filter((value) => value !== undefined)).toEqual([]);
  expect(misplaced).toEqual([]);
});
