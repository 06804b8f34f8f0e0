import { expect, onTestFinished, test, vi } from "vitest";
import { Store } from "../../../../../src/node/replica/store/store.ts";
import { partitionOfRecordKey } from "../../../../../src/core/record-key.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);

async function rebalanceEndsWithin(minutes: number, cluster: VirtualCluster): Promise<boolean> {
  for (let i = 0; i < minutes * 6; i++) {
    if (cluster.node(1).clusterConfig.layout.transfer === undefined) return true;
    await cluster.time.advance(10_000);
  }
  return false;
}

/** With N=1 a corrupt record cannot be repaired from other replicas, so its partition cannot be transferred. */
test.each([
  { n: 3, w: 2, completes: true },
  { n: 3, w: 1, completes: true },
  { n: 1, w: 1, completes: false },
])(
  "a corrupt record blocks a rebalance only if it cannot be repaired (N=$n, W=$w, completes: $completes)",
  async ({ n, w, completes }) => {
    const cluster = await VirtualCluster.open({
      bucket: { n, w, r: n - w + 1 },
      options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
    });
    for (const key of KEYS) await cluster.run(cluster.node(1).put(key, "v"));
    const n4 = await cluster.join();
    await cluster.time.runUntil(() => n4.clusterConfig.layout.transfer?.stage === "moving");
    const { layout } = n4.clusterConfig;
    const key = KEYS.find(
      (it) => layout.gaining(partitionOfRecordKey(storageKeyOf(it)), { n }).length > 0,
    );
    if (key === undefined) throw new Error("no key moves");
    const holder = cluster.nodes.find((node) => node.record(key) !== undefined);
    holder?.corruptRecord(key);
    expect(await rebalanceEndsWithin(3, cluster)).toBe(completes);
    // The warning's field "for" names the node that blocks the copy, and why.
    const line = n4.telemetry.lines.find(
      ({ message }) => message === "copying partitions is blocked",
    );
    // A rebalance that completes may also have been blocked until the repair.
    expect(completes || String(line?.fields["for"]) === `${holder?.id} damaged-record`).toBe(true);
  },
);

test("corrupt records do not block the cleanup of handed-off keys after a join", async () => {
  const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
  for (const key of KEYS) await cluster.run(cluster.node(1).put(key, "v"));
  await cluster.join();
  // Stop when the join is complete, before the former replicas have deleted their copies.
  await cluster.time.runUntil(() =>
    cluster.nodes.every(
      (it) => it.clusterConfig.layout.transfer === undefined && it.clusterConfig.version > 1,
    ),
  );
  for (const key of KEYS) {
    for (const node of cluster.nodes) {
      if (!cluster.replicaIdsOf(key).includes(node.id) && node.record(key)) node.corruptRecord(key);
    }
  }
  const renewActor = vi.spyOn(Store.prototype, "renewActor");
  onTestFinished(() => renewActor.mockRestore());
  await cluster.time.runUntil(() => cluster.nodes.every((it) => !it.isTransferring), {
    withinMs: 120_000,
  });
  // Each new actor id enlarges version vectors, so a node must not take one for every corrupt record.
  expect(renewActor.mock.calls.length).toBeLessThanOrEqual(cluster.nodes.length);
});
