// On-demand repair and its status. A member is "verified" once a Merkle tree exchange with its peers
// has shown that it lacks no write.

import { expect, onTestFinished, test, vi } from "vitest";
import type { MemberConvergence } from "../../../../../src/core/convergence.ts";
import { TreeStore } from "../../../../../src/node/replica/store/trees/tree-store.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";
import { keysOfPartitionZero } from "../../support.ts";

/** Without hints and background rounds, only a requested repair changes a replica. */
const options = { antiEntropyKeysPerSecond: 0 };

async function runRepair(
  cluster: VirtualCluster,
  via = cluster.node(1),
): Promise<readonly MemberConvergence[]> {
  let { members } = await cluster.run(via.convergence("repair"));
  for (let poll = 0; members.some(isComparing); poll++) {
    expect(poll).toBeLessThan(100);
    await cluster.time.advance(200);
    ({ members } = await cluster.run(via.convergence("show")));
  }
  return members;
}

function isComparing({ reason, repair }: MemberConvergence): boolean {
  return repair?.running === true && reason !== "it is building its Merkle trees";
}

function states(members: readonly MemberConvergence[]): string {
  return members.map(({ state }) => state).join(" ");
}

async function writeWhileN3IsDown(cluster: VirtualCluster): Promise<void> {
  await cluster.run(cluster.node(3).stop());
  await cluster.run(cluster.node(1).put("k", "v"));
  await cluster.run(cluster.node(3).start());
  await cluster.untilConnected();
  await cluster.time.advance(2_000);
  expect(cluster.divergentKeys(["k"])).toEqual(["k"]);
}

test.each(["lww", "siblings", "strong"] as const)(
  "an on-demand repair copies a missed write and reports all members as in sync (%s)",
  async (mode) => {
    const cluster = await VirtualCluster.open({ options, bucket: { mode } });
    await writeWhileN3IsDown(cluster);
    const node = cluster.node(3);
    const { members } = await cluster.run(node.convergence("show"));
    expect(members[2]).toMatchObject({ state: "unverified", verifiedAgoMs: null, repair: null });
    const startedAtMs = node.clock.wallMs();
    expect(states(await runRepair(cluster))).toBe("verified verified verified");
    expect(cluster.divergentKeys(["k"])).toEqual([]);
    // Updates the gauges.
    node.showState();
    expect(node.telemetry.gauge("replicaBehind")).toBe(0);
    expect(node.telemetry.gauge("replicaVerified")).toBeGreaterThanOrEqual(startedAtMs / 1_000);
  },
);

test("a member whose disk is too full to store a missed write is reported as behind", async () => {
  const cluster = await VirtualCluster.open({ options });
  await writeWhileN3IsDown(cluster);
  const node = cluster.node(3);
  // Fills the disk.
  node.disk.capacityBytes -= node.disk.freeBytes;
  await cluster.time.advance(10_000);
  const members = await runRepair(cluster);
  expect(states(members)).toBe("verified verified behind");
  expect(members[2]?.reason).toContain("too little disk space");
  node.showState();
  expect(node.telemetry.gauge("replicaBehind")).toBe(1);
});

test("while a member is down, a repair reports no member as in sync, even if an earlier repair succeeded", async () => {
  const cluster = await VirtualCluster.open({ options });
  await runRepair(cluster);
  cluster.node(3).kill();
  await cluster.time.advance(5_000);
  const members = await runRepair(cluster);
  expect(states(members)).toBe("unverified unverified unknown");
  expect(members[0]?.reason).toContain("n3 (unreachable)");
  expect(members[0]?.verifiedAgoMs).toBeGreaterThanOrEqual(5_000);
});

test.each([1, 3])("a coordinator-only node relays a repair to %i members", async (nodes) => {
  const cluster = await VirtualCluster.open({ nodes, options });
  await cluster.untilFinalised();
  const members = await runRepair(cluster, await cluster.coordinator());
  expect(members).toMatchObject(
    Array.from({ length: nodes }, () => ({ state: "verified", repair: { running: false } })),
  );
});

/** One member's trees of partition 0 are stale after `invalidate`, and are not rebuilt until `build`. */
async function withoutTreeBuilder(
  nodes: number,
  nodeOptions: VirtualClusterOptions["options"] = options,
): Promise<{ cluster: VirtualCluster; invalidate: () => void; build: () => void }> {
  // `watch` registers the callback that rebuilds stale trees. The mock only records it, for `build` to call.
  const watch = vi.spyOn(TreeStore.prototype, "watch").mockReturnValue();
  onTestFinished(() => watch.mockRestore());
  const cluster = await VirtualCluster.open({ nodes, options: nodeOptions });
  const [trees] = watch.mock.contexts as TreeStore[];
  return {
    cluster,
    invalidate: () => trees?.invalidate(0),
    build: () => watch.mock.calls[0]?.[0](),
  };
}

test("if a partition's Merkle tree is stale, a repair still verifies the members that do not store that partition", async () => {
  const { cluster, invalidate } = await withoutTreeBuilder(5);
  invalidate();
  const verified = (await runRepair(cluster)).filter(({ state }) => state === "verified");
  // Three of the five members store the partition.
  expect(verified.length).toBeGreaterThanOrEqual(2);
});

test("while a member rebuilds a Merkle tree, a repair verifies none of that partition's replicas", async () => {
  const { cluster, invalidate } = await withoutTreeBuilder(3);
  await runRepair(cluster);
  invalidate();
  const { members } = await cluster.run(cluster.node(1).convergence("show"));
  expect(members.map(({ reason }) => reason)).toContain("it is building its Merkle trees");
  expect(states(await runRepair(cluster))).toBe("unverified unverified unverified");
});

test("an on-demand repair keeps running while a member builds its Merkle trees", async () => {
  const { cluster, invalidate } = await withoutTreeBuilder(3);
  invalidate();
  await runRepair(cluster);
  await cluster.time.advance(30_000);
  const { members } = await cluster.run(cluster.node(1).convergence("show"));
  expect(members.filter(({ repair }) => repair?.running === true)).toHaveLength(1);
});

test("all members are verified as in sync within seconds after a long Merkle tree rebuild ends", async () => {
  const { cluster, invalidate, build } = await withoutTreeBuilder(3, {
    antiEntropyKeysPerSecond: 1_000,
    antiEntropyEveryMs: 600_000,
  });
  await cluster.run(cluster.node(1).put(keysOfPartitionZero(1).join(), "v"));
  invalidate();
  expect(states(await runRepair(cluster))).toBe("unverified unverified unverified");
  await cluster.time.advance(80_000);
  build();
  await cluster.time.advance(3_000);
  const { members } = await cluster.run(cluster.node(1).convergence("show"));
  expect(states(members)).toBe("verified verified verified");
});

test("a joining member is reported as behind during the rebalance, and as in sync soon after it", async () => {
  const cluster = await VirtualCluster.open({
    options: { antiEntropyKeysPerSecond: 1_000, antiEntropyEveryMs: 600_000 },
  });
  await cluster.untilFinalised();
  const n1 = cluster.node(1);
  const limit = (bytesPerSecond: number | null) =>
    cluster.run(n1.change({ kind: "transfer-limit", bytesPerSecond }));
  for (let i = 0; i < 30; i++) await cluster.run(n1.put(`key-${i}`, "v".repeat(10_000)));
  // At 1 KiB/s, the new member needs minutes for its share of the 300 kB.
  await limit(1_024);
  await cluster.join();
  await cluster.time.advance(70_000);
  const during = await cluster.run(n1.convergence("show"));
  expect(during.members[3]).toMatchObject({ state: "behind", verifiedAgoMs: null });
  await limit(null);
  await cluster.time.advance(20_000);
  const after = await cluster.run(n1.convergence("show"));
  expect(states(after.members)).toBe("verified verified verified verified");
});
