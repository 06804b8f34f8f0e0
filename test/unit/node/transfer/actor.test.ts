// A node that hands off a key forgets the versions that it wrote. It must change its actor id, or the
// causal context of a later write would cover, and so discard, those versions.

import { expect, test } from "vitest";
import { Layout } from "../../../../src/core/layout/layout.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { addressOf } from "../../../support/virtual/virtual-node.ts";

test("a node restarted during handoff cleanup still changes its actor id, so its earlier sibling survives", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 3,
    bucket: { mode: "siblings", blindWrites: "sibling" },
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500, resyncBytesPerSecond: 100 },
  });
  const three = cluster.node(3);
  const four = await cluster.join();
  await cluster.time.runUntil(() => three.clusterConfig.layout.transfer?.stage === "moving");
  const { epoch, transfer } = three.clusterConfig.layout;
  const next = new Layout({ number: epoch.number + 1, members: transfer?.to ?? [] });
  const key = Array.from({ length: 1_000 }, (_, i) => `key-${i}`).find(
    (it) => !next.preferenceList(partitionOfRecordKey(addressOf(it)), 3).includes(three.id),
  );
  if (key === undefined) throw new Error("n3 gives some key away");
  await cluster.run(three.put(key, "old"));
  await cluster.time.runUntil(() => three.clusterConfig.layout.transfer === undefined);
  await cluster.time.runUntil(() => three.siblings(key) === undefined);
  await cluster.run(three.stop());
  await cluster.run(three.start());
  await cluster.untilRebalanced();
  await cluster.run(cluster.node(1).change({ kind: "remove-member", id: four.id }));
  await cluster.time.runUntil(() => three.clusterConfig.layout.transfer?.stage === "moving");
  const { context } = await cluster.run(three.put(key, "new"));
  await cluster.run(three.put(key, "newer", { context }));
  const { siblings } = await cluster.run(cluster.node(1).get(key));
  expect(siblings.map((version) => valueOf({ version }))).toContain("old");
});
