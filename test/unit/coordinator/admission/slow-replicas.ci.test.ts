// Whom the log line of a slow request names when a sequencer, and not the coordinator, waits for the replicas.
import { describe, expect, test } from "vitest";
import { sleep } from "../../../../src/ports/clock.ts";
import { LATENCY_MS, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { put as batchPut } from "../batching/support.ts";
import { put as transactionPut, transact } from "../transactions/support.ts";

const DELAY_MS = 900;
const requestId = "slow";

type Write = (node: VirtualNode, key: string) => Promise<unknown>;

const put: Write = (node, key) => node.put(key, "v", { requestId });
const batch: Write = (node, key) =>
  node.operations.batch({ items: [{ ...batchPut(key, "v"), requestId }], timeoutMs: undefined });
const transaction: Write = (node, key) => transact(node, [transactionPut(key, "v")], { requestId });

describe.each([
  ["siblings", "write", put],
  ["siblings", "batch", batch],
  ["strong", "write", put],
  ["strong", "batch", batch],
  ["strong", "transaction", transaction],
] as const)("a slow %s %s whose sequencer is n1 (N=3 W=2)", (mode, _, write) => {
  async function open() {
    const cluster = await VirtualCluster.open({ bucket: { mode } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const c1 = await cluster.coordinator();
    await cluster.time.advance(3_000);
    /** Holds back what the nodes send, as if they were frozen. */
    const freeze = (...nodes: readonly VirtualNode[]): void => {
      const until = cluster.time.now() + DELAY_MS;
      cluster.deliveryPolicy = ({ from }) => {
        const isHeld = nodes.some(({ id }) => id === from);
        return [LATENCY_MS + (isHeld ? Math.max(0, until - cluster.time.now()) : 0)];
      };
    };
    const blamedBy = async (node: VirtualNode): Promise<unknown> => {
      await cluster.run(write(node, cluster.keyReplicatedOn(n1, n2, n3)));
      const line = node.telemetry.lines.find(({ fields }) => fields["requestId"] === requestId);
      expect(line?.message).toBe("an operation was slow");
      return line?.fields["slowReplicas"];
    };
    return { n1, n2, n3, c1, blamedBy, freeze };
  }

  test("names n2 and n3, whose disks are slow, on n1", async () => {
    const { n1, n2, n3, blamedBy } = await open();
    for (const { clock, disk } of [n2, n3])
      disk.pause = (work) =>
        work === "sync" ? sleep(clock, write === transaction ? 200 : 550) : Promise.resolve();
    expect(await blamedBy(n1)).toEqual(["n2", "n3"]);
  });

  test("names n2 and n3, which are frozen, on a node that forwards it", async () => {
    const { n2, n3, c1, blamedBy, freeze } = await open();
    freeze(n2, n3);
    expect(await blamedBy(c1)).toEqual(["n2", "n3"]);
  });

  // A `strong` write would be forwarded again, and not be slow.
  if (mode === "strong") return;
  test("names n1 if that is frozen itself", async () => {
    const { n1, c1, blamedBy, freeze } = await open();
    freeze(n1);
    expect(await blamedBy(c1)).toEqual(["n1"]);
  });
});

describe("a slow request in an lww bucket", () => {
  async function open() {
    const cluster = await VirtualCluster.open();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    await cluster.run(n1.put("k", "v"));
    await cluster.time.advance(3_000);
    const blamed = (): unknown =>
      n1.telemetry.lines.find(({ fields }) => fields["requestId"] === requestId)?.fields[
        "slowReplicas"
      ];
    return { cluster, n1, n3, blamed };
  }

  test("names the replica that delays a listing", async () => {
    const { cluster, n1, n3, blamed } = await open();
    cluster.deliveryPolicy = ({ from }) => [from === n3.id ? DELAY_MS : LATENCY_MS];
    await cluster.run(n1.list({ r: 3, requestId }));
    expect(blamed()).toEqual(["n3"]);
  });

  test("names the frozen replica whose lost connection fails a write", async () => {
    const { cluster, n1, n3, blamed } = await open();
    cluster.silence([n3]);
    const failure = cluster.errorOf(n1.put("k", "v", { w: 3, requestId }));
    cluster.time.after(DELAY_MS, () => n3.kill());
    await failure;
    expect(blamed()).toEqual(["n3"]);
  });

  test("names the coordinator if that was stalled while a response waited", async () => {
    const { cluster, n1, n3, blamed } = await open();
    n3.disk.pause = (work) => (work === "sync" ? sleep(n3.clock, 100) : Promise.resolve());
    const write = n1.put("k", "v", { w: 3, requestId });
    await cluster.time.advance(50);
    n1.clock.pause();
    await cluster.time.advance(DELAY_MS);
    n1.clock.resume();
    await cluster.run(write);
    expect(blamed()).toEqual(["n1"]);
  });
});
