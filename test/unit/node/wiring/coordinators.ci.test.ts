// A coordinator-only node, started by `cluster.coordinator()`, serves clients but stores no data.

// A configuration change is acknowledged once every node has it or has lost its configuration lease (after 10 s).
import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { LEASE_EXPIRY_MS } from "../../../../src/node/cluster/membership/config-lease.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** A change of a bucket that takes effect on every node that coordinates. */
function withTtl(ttlSeconds: number): ConfigChange {
  return { kind: "put", name: DEFAULT_BUCKET, properties: { ttlSeconds }, expect: "present" };
}

/** How long the change took, in virtual time. */
async function timeTtlChange(
  cluster: VirtualCluster,
  node: VirtualNode,
  ttl: number,
): Promise<number> {
  const startedAt = cluster.time.now();
  await cluster.run(node.change(withTtl(ttl)));
  return cluster.time.now() - startedAt;
}

test.each(["lww", "siblings", "strong"] as const)(
  "a coordinator-only node serves reads and writes without using its disk (%s)",
  async (mode) => {
    const cluster = await VirtualCluster.open({ bucket: { mode } });
    const coordinator = await cluster.coordinator();
    await cluster.run(coordinator.put("key", "old"));
    const old = await cluster.run(coordinator.get("key"));
    await cluster.run(coordinator.put("key", "new", { context: old.context }));
    const now = await cluster.run(cluster.node(1).get("key"));
    expect([valueOf(old), valueOf(now)]).toEqual(["old", "new"]);
    expect(now.siblings.length).toBeLessThan(2);
    expect((await cluster.run(coordinator.list())).keys).toHaveLength(1);
    expect(coordinator.disk.calls).toEqual({ getMany: 0, batch: 0, sync: 0 });
  },
);

test("a replica receives a write that it missed, even if the coordinator-only node that handled it has crashed", async () => {
  const options = { antiEntropyKeysPerSecond: 1_000, antiEntropyEveryMs: 86_400_000 };
  const cluster = await VirtualCluster.open({ options });
  const coordinator = await cluster.coordinator();
  const n3 = cluster.node(3);
  n3.kill();
  await cluster.run(coordinator.put("key", "value"));
  await cluster.time.advance(500);
  coordinator.kill();
  await cluster.run(n3.start());
  await cluster.time.advance(10_000);
  // The value on each node's disk, in node order.
  expect(cluster.valuesOnDisk("key")).toEqual(["value", "value", "value"]);
});

test("a member admits only the operations that its workers leave to it at that moment", async () => {
  let share = 1;
  const options = { operationsMax: 4, ownOperationsMax: () => share };
  const cluster = await VirtualCluster.open({ options });
  const admitted = async (): Promise<number> => {
    const reads = ["a", "b", "c", "d"].map((key) => cluster.node(1).get(key));
    const results = await cluster.run(Promise.allSettled(reads));
    return results.filter(({ status }) => status === "fulfilled").length;
  };
  expect(await admitted()).toBe(1);
  share = 4;
  expect(await admitted()).toBe(4);
});

test("a coordinator-only node forwards a bucket change to a member and adopts the result", async () => {
  const cluster = await VirtualCluster.open();
  const coordinator = await cluster.coordinator();
  await cluster.run(coordinator.change(withTtl(60)));
  const ttls = [coordinator, cluster.node(1)].map(
    ({ clusterConfig }) => clusterConfig.buckets.get(DEFAULT_BUCKET)?.ttlSeconds,
  );
  expect(ttls).toEqual([60, 60]);
});

test("a coordinator-only node ignores a member that restarts while being removed as dead", async () => {
  const cluster = await VirtualCluster.open({ nodes: 4 });
  const coordinator = await cluster.coordinator();
  const [dead, other] = [cluster.node(1), cluster.node(2)];
  dead.kill();
  await cluster.time.advance(2_000);
  await cluster.run(other.change({ ...NO_PLAN, dead: [dead.id] }));
  await cluster.run(dead.start());
  await cluster.time.advance(3_000);
  expect(coordinator.clusterConfig.layout.isDead(dead.id)).toBe(true);
  const changed = await cluster.run(coordinator.change(withTtl(60)));
  expect(changed.buckets.get(DEFAULT_BUCKET)?.ttlSeconds).toBe(60);
  expect(coordinator.isConnectedTo(dead)).toBe(false);
});

test("without a majority, a coordinator-only node rejects quorum reads but serves R=1", async () => {
  const cluster = await VirtualCluster.open();
  const coordinator = await cluster.coordinator();
  await cluster.run(coordinator.put("key", "value"));
  for (const number of [2, 3]) cluster.node(number).kill();
  await cluster.time.advance(10_000);
  await expect(cluster.errorOf(coordinator.get("key"))).resolves.toMatchObject({
    code: "starting-or-draining",
  });
  expect(valueOf(await cluster.run(coordinator.get("key", { r: 1 })))).toBe("value");
});

describe("a bucket configuration change takes effect", () => {
  test("within 1 s while a coordinator-only node runs, and within 100 ms after it has stopped", async () => {
    const cluster = await VirtualCluster.open();
    const coordinator = await cluster.coordinator();
    await cluster.time.advance(10_000);
    expect(await timeTtlChange(cluster, cluster.node(1), 60)).toBeLessThan(1_000);
    await cluster.run(coordinator.stop());
    expect(await timeTtlChange(cluster, cluster.node(1), 61)).toBeLessThan(100);
  });

  test("only after the configuration lease of a crashed coordinator-only node expires, even if the members restart", async () => {
    const cluster = await VirtualCluster.open();
    const coordinator = await cluster.coordinator();
    await cluster.time.advance(10_000);
    coordinator.kill();
    const crashedAt = cluster.time.now();
    for (const node of cluster.nodes) node.kill();
    await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
    await cluster.untilConnected();
    const tookMs = await timeTtlChange(cluster, cluster.node(1), 60);
    // The restarted members no longer know when they granted the lease, so they wait about 10 s, but only once.
    // `LEASE_EXPIRY_MS` is the 8 s lease plus a margin for clock drift. Reconnecting uses up under 1 s of it.
    expect(cluster.time.now() - crashedAt).toBeGreaterThanOrEqual(LEASE_EXPIRY_MS);
    expect(tookMs).toBeGreaterThan(LEASE_EXPIRY_MS - 1_000);
    expect(tookMs).toBeLessThan(15_000);
    expect(await timeTtlChange(cluster, cluster.node(1), 61)).toBeLessThan(100);
  });
});

describe("a change waits for the lease of a partitioned coordinator-only node", () => {
  /** Starts a coordinator-only node that only n1 and n2 can reach, so that only they know of its lease. */
  async function leaseFromMajority(cluster: VirtualCluster): Promise<VirtualNode> {
    const [n1, n2, n3] = [cluster.node(1).id, cluster.node(2).id, cluster.node(3).id];
    cluster.deliveryPolicy = () => [1];
    const holder = await cluster.coordinator();
    cluster.deliveryPolicy = ({ from, to }) =>
      [from, to].includes(n3) && ![from, to].some((id) => id === n1 || id === n2) ? [] : [1];
    await cluster.time.advance(LEASE_EXPIRY_MS + 1_000);
    await cluster.run(holder.put("key", "value"));
    return holder;
  }

  async function expectChangeToOutlastLease(cluster: VirtualCluster, cutAt: number): Promise<void> {
    await cluster.untilConnected();
    await cluster.time.advance(1_000);
    expect(cluster.time.now() - cutAt).toBeLessThan(LEASE_EXPIRY_MS / 2);
    await cluster.run(cluster.node(3).change(withTtl(60)));
    expect(cluster.time.now() - cutAt).toBeGreaterThanOrEqual(LEASE_EXPIRY_MS);
  }

  test("after the majority that confirmed it has restarted gracefully", async () => {
    const cluster = await VirtualCluster.open();
    cluster.silence([await leaseFromMajority(cluster)]);
    const cutAt = cluster.time.now();
    for (const node of [cluster.node(1), cluster.node(2)]) {
      await cluster.run(node.stop());
      await cluster.run(node.start());
    }
    await expectChangeToOutlastLease(cluster, cutAt);
  });

  test.each([0, 1])(
    "after that majority was restored from copies that predate the lease, and restarted %i more times",
    async (restarts) => {
      const cluster = await VirtualCluster.open();
      const majority = [cluster.node(1), cluster.node(2)];
      // With an earlier lease holder, the copies contain a saved list.
      await cluster.run((await leaseFromMajority(cluster)).stop());
      const restores: (() => void)[] = [];
      for (const node of majority) {
        await cluster.run(node.stop());
        const copy = node.disk.copy();
        restores.push(() => (node.disk = copy));
        await cluster.run(node.start());
      }
      await cluster.untilConnected();
      cluster.silence([await leaseFromMajority(cluster)]);
      const cutAt = cluster.time.now();
      for (const node of majority) node.kill();
      for (const restore of restores) restore();
      // Restored copies have no vote without consent.
      await cluster.run(Promise.all(majority.map((node) => node.start({ acceptDataLoss: true }))));
      for (const node of restarts === 0 ? [] : majority) {
        await cluster.time.advance(1_000);
        await cluster.run(node.stop());
        await cluster.run(node.start());
      }
      await expectChangeToOutlastLease(cluster, cutAt);
    },
  );
});

test.each([
  ["a coordinator-only node", "a coordinator-only node (a node without data) has vanished"],
  ["a member", "n3 did not confirm it"],
])(
  "a configuration change that times out because %s has crashed reports the cause, and can be retried",
  async (crashed, cause) => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    // Let the cluster's bootstrap changes take effect first.
    await cluster.time.advance(1_000);
    (crashed === "a member" ? cluster.node(3) : await cluster.coordinator()).kill();
    // The change has a timeout of 1,500 ms.
    const first = await cluster.errorOf(n1.change(withTtl(60), 1_500));
    expect(first.message).toContain(`the change is stored, but ${cause}`);
    const second = await cluster.errorOf(n1.change(withTtl(60), 1_500));
    expect(second.message).toContain(`(or an earlier attempt of this one) is stored, but ${cause}`);
    expect(await timeTtlChange(cluster, n1, 60)).toBeLessThan(10_000);
  },
);
