// After a rebalance, handoff cleanup deletes the keys that a node no longer replicates. A copy left
// behind would miss later deletes, and reappear if the node became a replica again.

import { expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import type { Layout } from "../../../../src/core/layout/layout.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const OPTIONS = {
  requestTimeoutMaxMs: 1_000,
  requestTimeoutMs: 500,
  antiEntropyKeysPerSecond: 100_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 1_000,
};
const PAIRS = parseBucketName("pairs");

const addressIn = (key: string) => recordKey(PAIRS, parseKey(utf8(key)));

test("handoff cleanup covers a bucket with a lower N, so a later rebalance resurrects no deleted key", async () => {
  const cluster = await VirtualCluster.open({ nodes: 3, options: OPTIONS });
  const one = cluster.node(1);
  const properties = { n: 2, r: 2, w: 2 };
  await cluster.run(one.change({ kind: "put", name: PAIRS, properties, expect: "absent" }));
  const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
  for (const key of keys) await cluster.run(one.put(key, "deleted", { bucket: PAIRS }));

  const four = await cluster.join();
  await cluster.untilRebalanced();
  const holds = (node: VirtualNode, key: string): boolean =>
    node.disk.get(addressIn(key)) !== undefined;
  const isReplica = (layout: Layout, node: VirtualNode, key: string): boolean =>
    layout.preferenceList(partitionOfRecordKey(addressIn(key)), 2).includes(node.id);
  const { layout } = one.clusterConfig;
  const misplaced = keys.filter((key) =>
    cluster.nodes.some((node) => holds(node, key) && !isReplica(layout, node, key)),
  );

  for (const key of keys) await cluster.run(one.delete(key, { bucket: PAIRS }));
  await cluster.time.advance(20_000);
  await cluster.run(one.change({ kind: "remove-member", id: four.id }));
  await cluster.time.runUntil(() => one.clusterConfig.layout.transfer?.stage === "moving");
  const found = await cluster.run(
    Promise.all(keys.map(async (key) => valueOf(await one.get(key, { bucket: PAIRS })))),
  );
  expect(found.filter((value) => value !== undefined)).toEqual([]);
  expect(misplaced).toEqual([]);
});
