// Checks on a node that is being added. `cluster.machine()` creates a node that is not yet a member,
// and `NO_PLAN` is an empty rebalance plan.

import { expect, test } from "vitest";
import { parseNodeId, parseZone } from "../../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../../src/core/layout/config-change.ts";
import { Layout } from "../../../../../src/core/layout/layout.ts";
import { NO_PLAN } from "../../../../../src/core/layout/plan.ts";
import { JoinCheck } from "../../../../../src/node/cluster/config/join-check.ts";
import { additionOf, clusterConfigOf } from "../../../../../src/simulation/founders.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const ZONE_A = parseZone("a");

/** The configuration as if node `own` had been started in zone a. */
function inZoneA(clusterConfig: ClusterConfig, own: string): ClusterConfig {
  const members = clusterConfig.layout.members.map((member) =>
    member.id === own ? { ...member, zone: ZONE_A } : member,
  );
  return { ...clusterConfig, layout: new Layout({ number: 1, members }) };
}

test("a join is rejected if it names a different zone than the node was started with", async () => {
  const cluster = await VirtualCluster.open();
  const n1 = cluster.node(1);
  const n4 = cluster.machine();
  n4.initialConfig = inZoneA(n4.initialConfig, n4.id);
  await cluster.run(n4.start());
  const error = await cluster.errorOf(n1.change(additionOf(n4)));
  expect(error).toMatchObject({
    code: "members-refused",
    message: "n4 was started in zone a, but the change puts it in no zone",
  });
  // No rebalance has started.
  expect(n1.clusterConfig.layout.transfer).toBeUndefined();
  const member = { id: n4.id, zone: ZONE_A, address: { host: "n4", port: 1 } };
  await cluster.run(n1.change({ kind: "add-member", member }));
  await cluster.time.runUntil(() => n1.clusterConfig.layout.isFullMember(n4.id));
});

test("a node of another cluster is not added, and keeps serving its own keys", async () => {
  const cluster = await VirtualCluster.open();
  await cluster.coordinator();
  const [n1, n4] = [cluster.node(1), cluster.machine()];
  // n4 founds a cluster of its own, which has an identity once `finalisation` is set.
  n4.initialConfig = clusterConfigOf([n4.id]);
  await cluster.run(n4.start());
  await cluster.time.runUntil(() => n4.clusterConfig.finalisation !== undefined);
  await cluster.run(n4.put("k", "mine"));
  const error = await cluster.errorOf(n1.change(additionOf(n4)));
  expect(error.code).toBe("members-refused");
  expect(error.message).toContain("the node at n4:1 belongs to another cluster");
  expect(n1.clusterConfig.layout.transfer).toBeUndefined();
  // The members go on dialling a node for a while after it has left.
  await cluster.time.advance(5_000);
  expect(valueOf(await cluster.run(n4.get("k")))).toBe("mine");
});

test("a new node cannot join at a member's address unless that member is removed as dead", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n3] = [cluster.node(1), cluster.node(3)];
  const member = { id: parseNodeId("n4"), zone: undefined, address: { host: "n3", port: 1 } };
  for (const change of [
    { kind: "add-member", member } as const,
    { ...NO_PLAN, join: [member], leave: [n3.id] },
  ]) {
    const { code, message } = await cluster.errorOf(n1.change(change));
    expect(code).toBe("members-refused");
    expect(message).toContain("n3:1 is already the peer address of n3");
  }
  n3.kill();
  const { layout } = await cluster.run(n1.change({ ...NO_PLAN, join: [member], dead: [n3.id] }));
  expect(layout.transfer?.to.map(({ id }) => id)).toEqual(["n1", "n2", "n4"]);
});

test.each([
  [{}, /\(refused: this is node 'n3', not 'n4'\): check the id and the address$/],
  [{ adjust: [{ id: parseNodeId("n1"), weight: 2 }] }, /the rest of the plan continues/],
  [{ leave: [parseNodeId("n1")] }, /the plan still waits for n4, and `kv plan cancel`/],
])(
  "if a join is rejected for a wrong address, the error says what happens to the rest of the rebalance (%j)",
  async (rest, message) => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    const member = { id: parseNodeId("n4"), zone: undefined, address: { host: "alias", port: 1 } };
    const plan = { ...NO_PLAN, join: [member], ...rest };
    const planned = changedConfig(n1.clusterConfig, plan);
    // The address given for n4 leads to n3.
    const state = { kind: "unreachable", reason: "refused: this is node 'n3', not 'n4'" } as const;
    const joinCheck = new JoinCheck({
      changes: { change: async (change) => changedConfig(planned, change) },
      clock: n1.clock,
      membership: {
        nodeInfoOf: () => undefined,
        view: () => ({ state, release: undefined, clockOffset: undefined }),
      },
    });
    expect((await cluster.errorOf(joinCheck.check(plan, planned))).message).toMatch(message);
  },
);

test("a join with a wrong address fails with that cause, even if another attempt has already cancelled the join", async () => {
  const cluster = await VirtualCluster.open();
  // The cluster's configuration has no join in progress, as after the cancellation.
  const { clock, clusterConfig: withdrawn } = cluster.node(1);
  const member = { id: parseNodeId("n4"), zone: undefined, address: { host: "alias", port: 1 } };
  const plan = { ...NO_PLAN, join: [member] };
  const state = { kind: "unreachable", reason: "refused: this is node 'n3', not 'n4'" } as const;
  const joinCheck = new JoinCheck({
    changes: { change: async (change) => changedConfig(withdrawn, change) },
    clock,
    membership: {
      nodeInfoOf: () => undefined,
      view: () => ({ state, release: undefined, clockOffset: undefined }),
    },
  });
  const error = await cluster.errorOf(joinCheck.check(plan, changedConfig(withdrawn, plan)));
  expect(error.code).toBe("members-refused");
  expect(error.message).toContain("check the id and the address");
});
