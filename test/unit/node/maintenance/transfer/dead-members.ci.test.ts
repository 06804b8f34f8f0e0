// A plan describes one rebalance: members that join or are declared dead, and new values of N.
// `NO_PLAN` is the empty plan. `cluster.machine()` creates a node that is not yet a member.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import type { Member } from "../../../../../src/core/layout/member.ts";
import { NO_PLAN, type PlanChange } from "../../../../../src/core/layout/plan.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 30 }, (_, i) => `key-${i}`);
/** Short timeouts, because each rebalance stage waits for earlier requests. */
const OPTIONS = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };

/** Writes and reads all keys in turn until it is stopped. */
class Client {
  readonly #latest = new Map<string, string>();
  readonly errors: string[] = [];
  #isStopped = false;
  #done: Promise<void> = Promise.resolve();

  constructor(node: VirtualNode) {
    this.#done = this.#run(node);
  }

  async #run(node: VirtualNode): Promise<void> {
    for (let round = 1; !this.#isStopped; round++) {
      for (const key of KEYS) {
        try {
          const value = `${key} ${round}`;
          await node.put(key, value);
          this.#latest.set(key, value);
          const found = valueOf(await node.get(key));
          if (found !== value) this.errors.push(`${key} has ${found}, not ${value}`);
        } catch (error) {
          this.errors.push(String(error));
        }
        await sleep(node.clock, 50);
      }
    }
  }

  /** Stops the client, and returns the expected value of each key. */
  async stop(): Promise<ReadonlyMap<string, string>> {
    this.#isStopped = true;
    await this.#done;
    return this.#latest;
  }
}

async function expectValues(cluster: VirtualCluster, values: ReadonlyMap<string, string>) {
  const n1 = cluster.node(1);
  const found = await cluster.run(Promise.all(KEYS.map(async (key) => valueOf(await n1.get(key)))));
  expect(found).toEqual(KEYS.map((key) => values.get(key)));
}

/** Applies the plan under client load, and expects no errors and no lost writes. */
async function rebalanceUnderLoad(
  cluster: VirtualCluster,
  change: Partial<PlanChange>,
): Promise<void> {
  const n1 = cluster.node(1);
  const client = new Client(n1);
  await cluster.run(n1.change({ ...NO_PLAN, ...change }));
  await cluster.untilRebalanced();
  const values = await cluster.run(client.stop());
  expect(client.errors).toEqual([]);
  await expectValues(cluster, values);
}

function memberOf({ id }: VirtualNode): Member {
  return { id, zone: undefined, address: { host: id, port: 1 } };
}

const setN = (size: number): Pick<PlanChange, "sizes"> => ({
  sizes: new Map([[DEFAULT_BUCKET, { n: size }]]),
});

test("replacing a dead member and raising and lowering N cause no client errors", async () => {
  const cluster = await VirtualCluster.open({ nodes: 5, options: OPTIONS });
  cluster.node(5).kill();
  await cluster.time.advance(2_000);
  await rebalanceUnderLoad(cluster, { dead: [cluster.node(5).id] });
  const n6 = cluster.machine();
  await cluster.run(n6.start());
  await rebalanceUnderLoad(cluster, { join: [memberOf(n6)], ...setN(5) });
  expect(cluster.node(1).clusterConfig.layout.members.map(({ id }) => id)).toEqual([
    "n1",
    "n2",
    "n3",
    "n4",
    "n6",
  ]);
  await rebalanceUnderLoad(cluster, setN(2));
});

test("a three-node cluster removes a dead member and lowers N to 2 in one rebalance", async () => {
  const cluster = await VirtualCluster.open({ nodes: 3, options: OPTIONS });
  cluster.node(3).kill();
  await cluster.time.advance(2_000);
  await rebalanceUnderLoad(cluster, { dead: [cluster.node(3).id], ...setN(2) });
  expect(cluster.node(2).clusterConfig.layout.members).toHaveLength(2);
});

test("the removal of a dead member completes without client errors even if that member restarts", async () => {
  const cluster = await VirtualCluster.open({ nodes: 3, options: OPTIONS });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  n3.kill();
  await cluster.time.advance(2_000);
  const client = new Client(n1);
  await cluster.run(n1.change({ ...NO_PLAN, dead: [n3.id], ...setN(2) }));
  expect(n1.clusterConfig.layout.transfer).toBeDefined();
  void n3.start();
  await cluster.time.runUntil(() =>
    [n1, n2].every(({ clusterConfig }) => clusterConfig.layout.members.length === 2),
  );
  const values = await cluster.run(client.stop());
  expect(client.errors).toEqual([]);
  await expectValues(cluster, values);
});

test.each([3, 4])(
  "a member of a cluster of %i that was down while two nodes joined reads current values on its return",
  async (nodes) => {
    const cluster = await VirtualCluster.open({ nodes, options: OPTIONS });
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    const put = (value: string) => cluster.run(Promise.all(KEYS.map((key) => n1.put(key, value))));
    await put("old");
    n3.kill();
    await put("new");
    // `later: 1` also puts the next node to be created in this node's peer list.
    const joining = [cluster.machine({ later: 1 }), cluster.machine()];
    await cluster.run(Promise.all(joining.map((node) => node.start())));
    await cluster.run(n1.change({ ...NO_PLAN, join: joining.map(memberOf) }));
    await cluster.untilRebalanced();
    expect(n1.clusterConfig.layout.members).toHaveLength(nodes + 2);
    await expectValues(cluster, new Map(KEYS.map((key) => [key, "new"])));

    await cluster.run(n3.start());
    await cluster.untilRebalanced();
    const r = { r: 3 };
    const found = await cluster.run(
      Promise.all(KEYS.map(async (key) => valueOf(await n3.get(key, r)))),
    );
    expect(found).toEqual(KEYS.map(() => "new"));
  },
);

test("growing from one node to three in one rebalance replicates every key to all three", async () => {
  const cluster = await VirtualCluster.open({ nodes: 1, options: OPTIONS });
  const joining = [cluster.machine({ later: 1 }), cluster.machine()];
  await cluster.run(Promise.all(joining.map((node) => node.start())));
  await rebalanceUnderLoad(cluster, { join: joining.map(memberOf) });
  // `valuesOnDisk` has one entry per node, starting with n1.
  const copies = KEYS.map(
    (key) => cluster.valuesOnDisk(key).filter((it) => it !== undefined).length,
  );
  expect(copies).toEqual(KEYS.map(() => 3));
});
