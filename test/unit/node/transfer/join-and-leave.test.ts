import { describe, expect, test } from "vitest";
import { parseBucketName } from "../../../../src/core/ids.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { additionOf } from "../../../../src/simulation/founders.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { failureOf, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** Each stage waits for requests from before it. */
const options = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };
const KEYS = Array.from({ length: 100 }, (_, i) => `key-${i}`);

const remove = ({ id }: VirtualNode): ConfigChange => ({ kind: "remove-member", id });

async function filled(nodes = 3): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ nodes, options });
  const writes = KEYS.map((key) => cluster.node(1).put(key, `of ${key}`));
  await cluster.run(Promise.all(writes));
  return cluster;
}

const isMoving = (cluster: VirtualCluster): Promise<void> =>
  cluster.time.runUntil(() => cluster.node(2).clusterConfig.layout.transfer?.stage === "moving");

/** Each key is on the disks of its replicas, and on no other. */
function expectPlaced(cluster: VirtualCluster): void {
  for (const key of KEYS) {
    const held = cluster.nodes.filter((it) => it.isMember && it.record(key) !== undefined);
    expect(held.map(({ id }) => id).toSorted()).toEqual(cluster.holders(key).toSorted());
  }
}

async function expectReadable(cluster: VirtualCluster, through: VirtualNode): Promise<void> {
  const found = await cluster.run(Promise.all(KEYS.map((key) => through.get(key))));
  expect(found.map(valueOf)).toEqual(KEYS.map((key) => `of ${key}`));
}

test("a fourth node takes its share of the keys, and gives them back when it leaves", async () => {
  const cluster = await filled();
  const four = await cluster.join();
  await cluster.steady();
  expect(cluster.node(3).clusterConfig.layout.members).toHaveLength(4);
  expect(KEYS.some((key) => four.record(key) !== undefined)).toBe(true);
  expectPlaced(cluster);
  await expectReadable(cluster, four);
  await cluster.run(four.change(remove(four)));
  await cluster.steady();
  expectPlaced(cluster);
  await expectReadable(cluster, cluster.node(3));
});

describe("a node whose peer list names one that is to join later", () => {
  test("is added, though that one does not run yet, and however slow its disk is", async () => {
    const cluster = await filled();
    const four = cluster.machine({ later: 1 });
    await cluster.run(four.start());
    four.disk.pause = (work) => (work === "sync" ? sleep(four.clock, 700) : Promise.resolve());
    await cluster.run(cluster.node(1).change(additionOf(four)));
    await cluster.steady();
    expect(four.isInSync).toBe(true);
    expectPlaced(cluster);
  });

  test("does not make it believe that it has left", async () => {
    const cluster = await filled();
    const [four, five] = [cluster.machine({ later: 1 }), cluster.machine()];
    await cluster.run(Promise.all([four.start(), five.start()]));
    for (const node of [four, five]) {
      await cluster.run(cluster.node(1).change(additionOf(node)));
      await cluster.time.runUntil(
        () => cluster.node(1).clusterConfig.layout.transfer === undefined,
      );
      await cluster.time.advance(5 * options.requestTimeoutMaxMs);
    }
    await cluster.steady();
    expect(five.clusterConfig.layout.members).toHaveLength(5);
    expectPlaced(cluster);
    await expectReadable(cluster, five);
  });
});

describe("who has left", () => {
  async function left(): Promise<{ cluster: VirtualCluster; one: VirtualNode }> {
    const cluster = await filled(4);
    const one = cluster.node(1);
    await cluster.run(one.change(remove(one)));
    await cluster.time.runUntil(() => !one.isMember);
    await cluster.steady();
    return { cluster, one };
  }

  test("takes no requests and is out of reach, be it the first of all", async () => {
    const { cluster, one } = await left();
    const failure = await cluster.errorOf(one.get("key-1"));
    expect([failure.code, failure.outcome]).toEqual(["starting-or-draining", "not-applied"]);
    expect(failure.message).toContain("has left the cluster");
    await cluster.time.advance(2_000);
    expect(cluster.node(2).telemetry.gauge("peerConnected", "n1")).toBeNaN();
    await expectReadable(cluster, cluster.node(4));
  });

  test("does not start again with what it held, and joins with an empty disk", async () => {
    const { cluster, one } = await left();
    one.kill();
    const failure = await cluster.run(failureOf(one.start()));
    expect([failure.code, failure.message]).toEqual([
      "directory-refused",
      expect.stringContaining("n1 has left the cluster"),
    ]);
    one.disk = new MemoryDisk();
    await cluster.run(one.start());
    await cluster.run(cluster.node(2).change(additionOf(one)));
    await cluster.steady();
    expectPlaced(cluster);
    await expectReadable(cluster, one);
  });
});

describe("while partitions move", () => {
  test("one node may fail, and nobody notices", async () => {
    const cluster = await filled();
    await cluster.join();
    await isMoving(cluster);
    cluster.node(3).kill();
    await cluster.time.advance(1_000);
    await expectReadable(cluster, cluster.node(1));
    for (const key of KEYS) await cluster.run(cluster.node(2).put(key, `of ${key}`));
    expect(cluster.node(1).clusterConfig.layout.transfer?.stage).toBe("moving");
    await cluster.run(cluster.node(3).start());
    await cluster.steady();
    expectPlaced(cluster);
  });

  test("a node that is started anew goes on with its copy", async () => {
    const cluster = await filled();
    const four = await cluster.join();
    await cluster.time.runUntil(() => KEYS.some((key) => four.record(key) !== undefined));
    four.kill();
    await cluster.run(four.start());
    await cluster.steady();
    expectPlaced(cluster);
  });

  test("the change can be taken back, and what had moved is dropped", async () => {
    const cluster = await filled(4);
    const four = cluster.node(4);
    await cluster.run(cluster.node(2).change(remove(four)));
    await isMoving(cluster);
    const copies = (): number =>
      cluster.nodes.flatMap((it) => KEYS.filter((key) => it.record(key))).length;
    const before = copies();
    await cluster.time.runUntil(() => copies() > before);
    await cluster.run(cluster.node(2).change(additionOf(four)));
    await cluster.steady();
    expect(cluster.node(1).clusterConfig.layout.members).toHaveLength(4);
    expectPlaced(cluster);
    await expectReadable(cluster, four);
  });

  test("siblings and registers move as well", async () => {
    const cluster = await filled();
    const one = cluster.node(1);
    for (const mode of ["siblings", "strong"] as const) {
      const bucket = parseBucketName(mode);
      await cluster.run(
        one.change({ kind: "put", name: bucket, given: { mode }, expect: "absent" }),
      );
      await cluster.run(Promise.all(KEYS.map((key) => one.put(key, `of ${key}`, { bucket }))));
    }
    const four = await cluster.join();
    await cluster.steady();
    for (const bucket of ["siblings", "strong"].map(parseBucketName)) {
      for (const key of KEYS) {
        const { siblings, version } = await cluster.run(four.get(key, { bucket }));
        const found = version ?? siblings[0];
        expect(valueOf({ version: found })).toBe(`of ${key}`);
      }
    }
  });
});

test("a node that cannot be reached joins nothing, moves nothing, and can be taken back", async () => {
  const cluster = await filled();
  const four = cluster.machine();
  await cluster.run(cluster.node(3).change(additionOf(four)));
  await cluster.time.advance(20_000);
  const { transfer } = cluster.node(1).clusterConfig.layout;
  expect(transfer?.stage).toBe("planned");
  await expectReadable(cluster, cluster.node(1));
  await cluster.run(cluster.node(3).change(remove(four)));
  expect(cluster.node(1).clusterConfig.layout.transfer).toBeUndefined();
});

test("a member is started with a list that names the next one, once that one was added", async () => {
  const cluster = await filled();
  const three = cluster.node(3);
  const four = cluster.machine();
  const restart = async (told: typeof four.toldDocument): Promise<void> => {
    three.kill();
    three.toldDocument = told;
    await cluster.run(three.start());
  };
  await expect(restart(four.toldDocument)).rejects.toThrow("placed on the members n1,n2,n3, not");
  await restart(cluster.clusterConfig);
  await cluster.time.runUntil(() => cluster.node(1).sees(three));
  await cluster.run(cluster.node(1).change(additionOf(four)));
  await restart(four.toldDocument);
  await cluster.run(four.start());
  await cluster.steady();
  expectPlaced(cluster);
});

test("a node that is no member yet waits for its cluster, and serves nobody", async () => {
  const cluster = await filled();
  const four = cluster.machine();
  await cluster.run(four.start());
  await cluster.time.advance(5_000);
  const failure = await cluster.errorOf(four.put("key-1", "v"));
  expect([failure.code, failure.outcome]).toEqual(["starting-or-draining", "not-applied"]);
});
