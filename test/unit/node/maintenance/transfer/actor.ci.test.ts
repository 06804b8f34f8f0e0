// A node that hands off a key forgets the versions that it wrote. It must change its actor id, or the
// causal context of a later write would cover, and so discard, those versions.
// The actor id is a writer's entry in version vectors.

import { expect, test } from "vitest";
import { Layout } from "../../../../../src/core/layout/layout.ts";
import { partitionOfRecordKey } from "../../../../../src/core/record-key.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

test("a node that hands off a key, restarts and regains the key does not overwrite the sibling that it wrote earlier", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 3,
    bucket: { mode: "siblings", blindWrites: "sibling" },
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500, resyncBytesPerSecond: 100 },
  });
  const n3 = cluster.node(3);
  const n4 = await cluster.join();
  await cluster.time.runUntil(() => n3.clusterConfig.layout.transfer?.stage === "moving");
  const { epoch, transfer } = n3.clusterConfig.layout;
  const next = new Layout({ number: epoch.number + 1, members: transfer?.to ?? [] });
  // A key that n3 hands off when n4 joins.
  const key = Array.from({ length: 1_000 }, (_, i) => `key-${i}`).find(
    (it) => !next.preferenceList(partitionOfRecordKey(storageKeyOf(it)), 3).includes(n3.id),
  );
  if (key === undefined) throw new Error("no key moves off n3");
  await cluster.run(n3.put(key, "old"));
  await cluster.time.runUntil(() => n3.clusterConfig.layout.transfer === undefined);
  await cluster.time.runUntil(() => n3.siblings(key) === undefined);
  await cluster.run(n3.stop());
  await cluster.run(n3.start());
  await cluster.untilRebalanced();
  // Removing n4 returns the key to n3. The slow transfer lets n3 write before it has "old" again.
  await cluster.run(cluster.node(1).change({ kind: "remove-member", id: n4.id }));
  await cluster.time.runUntil(() => n3.clusterConfig.layout.transfer?.stage === "moving");
  // This client never saw "old", so its causal context must not cover that version.
  const { context } = await cluster.run(n3.put(key, "new"));
  await cluster.run(n3.put(key, "newer", { context }));
  const { siblings } = await cluster.run(cluster.node(1).get(key));
  expect(siblings.map((version) => valueOf({ version }))).toContain("old");
});
