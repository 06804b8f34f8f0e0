// A cluster serves clients only once it is finalised at the baseline. The nodes of earlier releases run their real code.

import { beforeAll, describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { finaliseChange } from "../../../../../src/core/layout/finalisation.ts";
import { NO_PLAN } from "../../../../../src/core/layout/plan.ts";
import { BASELINE, FORMAT_RELEASE } from "../../../../../src/core/releases/release.ts";
import { Node } from "../../../../../src/node/wiring/node.ts";
import type { Program } from "../../../../../src/simulation/machine.ts";
import { previousReleaseNode } from "../../../../support/previous-release/node.ts";
import {
  needsPreviousReleases,
  RELEASE_0_8_0,
} from "../../../../support/previous-release/release.ts";
import { SimulatedDisk } from "../../../../../src/simulation/adapters/simulated-disk.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const MINUTE_MS = 60_000;
/** Longer than the wait for the configuration lease of an absent member. */
const START_MS = 15_000;
const CREATE = {
  kind: "put",
  name: parseBucketName("carts"),
  properties: {},
  expect: "any",
} as const;

async function restart(
  cluster: VirtualCluster,
  nodes: readonly VirtualNode[],
  program: Program,
): Promise<void> {
  for (const node of nodes) {
    node.kill();
    node.program = program;
  }
  await cluster.run(Promise.all(nodes.map((node) => node.start())));
  await cluster.time.advance(START_MS);
}

async function expectServedBy(
  cluster: VirtualCluster,
  ...nodes: readonly VirtualNode[]
): Promise<void> {
  for (const node of nodes)
    expect(valueOf(await cluster.run(node.get("key"))), node.id).toBe("value");
}

/** Checks that the node refuses reads, writes and changes, and that they and its log name the step. */
async function expectRefusedBy(
  cluster: VirtualCluster,
  node: VirtualNode,
  step: string,
): Promise<void> {
  const refusal = { code: "starting-or-draining", message: expect.stringContaining(step) };
  expect(await cluster.errorOf(node.get("key", { r: 1 }))).toMatchObject(refusal);
  expect(await cluster.errorOf(node.put("key", "other", { w: 1 }))).toMatchObject(refusal);
  expect(await cluster.errorOf(node.change(CREATE))).toMatchObject(refusal);
  expect(JSON.stringify(node.telemetry.lines)).toContain(step);
}

describe.skipIf(!needsPreviousReleases())("a cluster that is finalised at 0.8.0", () => {
  let oldRelease: Program;
  let previousRelease: Program;
  beforeAll(async () => {
    oldRelease = await previousReleaseNode(RELEASE_0_8_0);
    previousRelease = await previousReleaseNode();
  });

  async function openOld(): Promise<
    readonly [VirtualCluster, VirtualNode, VirtualNode, VirtualNode]
  > {
    const programs = { 1: oldRelease, 2: oldRelease, 3: oldRelease };
    const cluster = await VirtualCluster.open({ programs });
    await cluster.untilFinalised();
    await cluster.run(cluster.node(1).put("key", "value", { w: 3 }));
    return [cluster, cluster.node(1), cluster.node(2), cluster.node(3)];
  }

  test("is finalised at the baseline by a majority, from which it can be rolled back to that release", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    n1.kill();
    await restart(cluster, [n2, n3], Node);
    expect(n2.clusterConfig.finalisation?.release).toBe(BASELINE);
    await expectServedBy(cluster, n2, n3);
    await restart(cluster, [n1], previousRelease);
    await restart(cluster, [n2], previousRelease);
    await expectServedBy(cluster, n1, n2, n3);
  });

  test("serves nobody from a minority, until another member is started", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    for (const node of [n2, n3]) node.kill();
    await restart(cluster, [n1], Node);
    await expectRefusedBy(
      cluster,
      n1,
      "needs a majority of the members, and this node is not connected to n2, n3",
    );
    await restart(cluster, [n3], Node);
    await expectServedBy(cluster, n1, n3);
  });

  test("is finalised during a rebalance that waits for a dead member, which can then be cancelled", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    const address = { host: "n4", port: 1 };
    await cluster.run(
      n1.change({
        kind: "add-member",
        member: { id: cluster.machine().id, zone: undefined, address },
      }),
    );
    await restart(cluster, [n1, n2, n3], Node);
    expect(n1.clusterConfig.layout.transfer).toBeDefined();
    await expectServedBy(cluster, n1, n2, n3);
    expect((await cluster.run(n2.change({ kind: "take-back" }))).layout.transfer).toBeUndefined();
  });

  test("is finalised by members that are leaving, while the only one that stays is down", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    const join = [cluster.machine(), cluster.machine()].map(({ id }) => ({
      id,
      zone: undefined,
      address: { host: id, port: 1 },
    }));
    await cluster.run(n1.change({ ...NO_PLAN, join, leave: [n1.id, n2.id] }));
    n3.kill();
    await restart(cluster, [n1, n2], Node);
    await cluster.time.advance(START_MS);
    await expectServedBy(cluster, n1, n2);
  });

  test("names the step that restores a majority after two of three disks are lost", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    for (const node of [n2, n3]) {
      node.kill();
      node.disk = new SimulatedDisk();
    }
    await restart(cluster, [n1, n2, n3], Node);
    await expectRefusedBy(cluster, n1, "n2, n3 started without the previous data directory");
    for (const node of [n2, n3]) {
      node.kill();
      await cluster.run(node.start({ acceptDataLoss: true }));
    }
    await cluster.untilInSync();
    await expectServedBy(cluster, n1, n2, n3);
  });

  test("is finalised although one of three disks is lost", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    n1.kill();
    n1.disk = new SimulatedDisk();
    await restart(cluster, [n1, n2, n3], Node);
    await expectServedBy(cluster, n1, n2, n3);
  });

  test("names the members whose full disks keep them from voting", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    for (const node of [n2, n3]) node.kill();
    await restart(cluster, [n1], Node);
    n1.kill();
    await restart(cluster, [n2], Node);
    const { capacityBytes } = n2.disk;
    n2.disk.capacityBytes -= n2.disk.freeBytes;
    await cluster.time.advance(START_MS);
    await restart(cluster, [n1], Node);
    await expectRefusedBy(cluster, n1, "free some space on n2");
    n2.disk.capacityBytes = capacityBytes;
    await cluster.time.advance(2 * START_MS);
    await expectServedBy(cluster, n1, n2);
  });

  test("is upgraded from 0.12.0 node by node only 20 minutes after that release is final", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    await restart(cluster, [n1, n2, n3], previousRelease);
    await restart(cluster, [n1], Node);
    await expectRefusedBy(
      cluster,
      n1,
      "start 'n1' on 0.12.0 again, run `kv upgrade finalise --yes`",
    );
    await expectServedBy(cluster, n2, n3);

    await restart(cluster, [n1], previousRelease);
    await cluster.run(n2.change(finaliseChange(new Uint8Array(8), BASELINE)));
    await restart(cluster, [n1], Node);
    for (const node of cluster.nodes) node.wallOffsetMs = 19 * MINUTE_MS;
    await cluster.time.advance(START_MS);
    expect(n1.isConnectedTo(n2)).toBe(false);
    expect(await cluster.errorOf(n1.get("key"))).toMatchObject({ code: "starting-or-draining" });
    await cluster.time.advance(MINUTE_MS);
    await expectServedBy(cluster, n1, n2, n3);
  });

  test("is not finalised by a new node that replaces a member while the others run 0.12.0", async () => {
    const [cluster, n1, n2, n3] = await openOld();
    await restart(cluster, [n1, n2, n3], previousRelease);
    n1.kill();
    n1.disk = new SimulatedDisk();
    await restart(cluster, [n1], Node);
    await expectRefusedBy(cluster, n1, "the upgrade to 0.12.0 is not final");
    expect(n2.clusterConfig.finalisation?.release).toBe("0.11.0");
    await expectServedBy(cluster, n2, n3);
  });
});

test("the first request to a new cluster finds it finalised at this release", async () => {
  const cluster = VirtualCluster.stopped();
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  const n3 = cluster.node(3);
  await cluster.run(n3.put("key", "value"));
  expect(n3.clusterConfig.finalisation?.release).toBe(FORMAT_RELEASE);
  expect(cluster.time.now()).toBeLessThan(1_000);
});
