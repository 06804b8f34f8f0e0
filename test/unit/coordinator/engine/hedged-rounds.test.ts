// Hedged requests (Cassandra's speculative retry). A round is one set of requests to a key's replicas;
// if one is slow, the coordinator also asks another, within a budget.
// The hedge delay is the p99 latency within 5 to 50 ms, or 50 ms until there are 100 samples.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.

import { describe, expect, test } from "vitest";
import { sleep } from "../../../../src/ports/clock.ts";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const HEDGE_DELAY_MAX_MS = 50;
const HEDGE_DELAY_MIN_MS = 5;
const BUDGET_MAX = 10;

/**
 * Picks a key that n1 reads from itself and n2, hedging to n3, and collects 100 latency samples.
 */
async function openWarmedUp(
  options = {},
): Promise<{ cluster: VirtualCluster; key: string; reader: VirtualNode }> {
  const cluster = await VirtualCluster.open({ options });
  const reader = cluster.node(1);
  const key = cluster.keyReplicatedOn(reader, cluster.node(2), cluster.node(3));
  await cluster.run(reader.put(key, "value"));
  for (let i = 0; i < 100; i++) await cluster.run(reader.get(key));
  cluster.requests.length = 0;
  return { cluster, key, reader };
}

/** Delays the node's responses, briefly enough that it does not become suspect. */
function delayResponsesOf(cluster: VirtualCluster, node: string, forMs: number): void {
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ from, leg }) => [
    from === node && leg === "response" ? forMs : LATENCY_MS,
  ];
}

describe("a read with a slow replica", () => {
  test("hedges after the minimum delay of 5 ms if the previous 100 reads were fast", async () => {
    const { cluster, key, reader } = await openWarmedUp();
    delayResponsesOf(cluster, "n2", 40);
    const startedAt = cluster.time.now();
    expect(valueOf(await cluster.run(reader.get(key)))).toBe("value");
    expect(cluster.requests.map(({ to, at }) => [to, at - startedAt])).toEqual([
      ["n2", 0],
      ["n3", HEDGE_DELAY_MIN_MS],
    ]);
    expect(cluster.time.now() - startedAt).toBe(HEDGE_DELAY_MIN_MS + 2 * LATENCY_MS);
    expect(reader.telemetry.count("hedges", "won")).toBe(1);
  });

  test("counts the hedged request as wasted if the slow replica responds first", async () => {
    const { cluster, key, reader } = await openWarmedUp();
    cluster.deliveryPolicy = ({ from, leg }) => {
      if (leg !== "response") return [LATENCY_MS];
      return [from === "n2" ? 8 : from === "n3" ? 30 : LATENCY_MS];
    };
    const startedAt = cluster.time.now();
    expect((await cluster.run(reader.get(key))).quorum.acked).toBe(2);
    // 1 ms for the request, and 8 ms for n2's response.
    expect(cluster.time.now() - startedAt).toBe(9);
    await cluster.time.advance(100);
    expect(reader.telemetry.count("hedges", "wasted")).toBe(1);
    expect(reader.telemetry.count("hedges", "won")).toBe(0);
  });

  test("computes the hedge delay from replica response times, not from read latencies that hedging has shortened", async () => {
    const { cluster, key, reader } = await openWarmedUp();
    delayResponsesOf(cluster, "n2", 40);
    for (let i = 0; i < 3; i++) {
      await cluster.run(reader.get(key));
      await cluster.time.advance(41);
    }
    // 3 of 104 original requests took 41 ms, although hedging finished every round within 7 ms.
    delayResponsesOf(cluster, "n2", LATENCY_MS);
    // The delay is recomputed only every 32 samples.
    for (let i = 0; i < 28; i++) await cluster.run(reader.get(key));
    delayResponsesOf(cluster, "n2", 200);
    cluster.requests.length = 0;
    const startedAt = cluster.time.now();
    await cluster.run(reader.get(key));
    expect(cluster.requests.map(({ to, at }) => [to, at - startedAt])).toEqual([
      ["n2", 0],
      ["n3", 41],
    ]);
  });

  test("still hedges after 5 ms if only writes, which the coordinator forwarded to a replica, were slow before", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4, bucket: { mode: "siblings" } });
    const [n1, n2, n3, n4] = [1, 2, 3, 4].map((number) => cluster.node(number));
    if (!n1 || !n2 || !n3 || !n4) throw new Error("expected four nodes");
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    for (let i = 0; i < 100; i++) await cluster.run(n4.get(key));
    for (const node of cluster.nodes) node.disk.pause = () => sleep(node.clock, 20);
    for (let i = 0; i < 64; i++) await cluster.run(n4.put(key, "value"));
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([n1]);
    cluster.requests.length = 0;
    const startedAt = cluster.time.now();
    expect(valueOf(await cluster.run(n4.get(key)))).toBe("value");
    expect(cluster.requests.map(({ to, at }) => [to, at - startedAt])).toEqual([
      ["n1", 0],
      ["n2", 0],
      ["n3", HEDGE_DELAY_MIN_MS],
    ]);
  });

  test("stays within the hedge budget: a burst of 10, then 1 per 20 reads", async () => {
    const { cluster, key, reader } = await openWarmedUp();
    delayResponsesOf(cluster, "n2", 20);
    const reads = 60;
    for (let i = 0; i < reads; i++) await cluster.run(reader.get(key));
    const hedgeCount = cluster.requests.filter(({ to }) => to === "n3").length;
    expect(hedgeCount).toBeLessThanOrEqual(BUDGET_MAX + reads / 20);
    expect(hedgeCount).toBeGreaterThan(BUDGET_MAX + reads / 20 - 2);
    expect(reader.telemetry.count("hedges", "over-budget")).toBe(reads - hedgeCount);
    expect(reader.telemetry.count("spareRequests", "read")).toBe(hedgeCount);
  });

  test("hedges despite an exhausted budget soon after the failure detector suspects the replica", async () => {
    const { cluster, key, reader } = await openWarmedUp();
    delayResponsesOf(cluster, "n2", 20);
    // Exhausts the budget of 10.
    for (let i = 0; i < 12; i++) await cluster.run(reader.get(key));
    cluster.silence([cluster.node(2)]);
    const reads = Array.from({ length: 30 }, () => reader.get(key));
    const startedAt = cluster.time.now();
    await cluster.run(Promise.all(reads));
    expect(reader.telemetry.count("suspicions", "n2")).toBe(1);
    const elapsedMs = cluster.time.now() - startedAt;
    // The failure detector suspects a peer after 300 ms without a response, at the earliest.
    expect(elapsedMs).toBeLessThan(300 + 50 + HEDGE_DELAY_MAX_MS + 2 * LATENCY_MS);
  });

  test("hedges beyond the budget if the coordinator's own disk hangs", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    const reader = cluster.node(1);
    await cluster.run(reader.put("k", "value"));
    reader.disk.pause = (work) => (work === "getMany" ? new Promise(() => {}) : Promise.resolve());
    for (let i = 0; i < 2 * BUDGET_MAX; i++) {
      const startedAt = cluster.time.now();
      expect(valueOf(await cluster.run(reader.get("k")))).toBe("value");
      // Without budget, a read waits 300 ms for the local disk before it hedges.
      expect(cluster.time.now() - startedAt).toBeLessThanOrEqual(300 + HEDGE_DELAY_MAX_MS);
    }
  });

  test("is fast again after all disks stall for 1.5 s, because hedged requests do not keep them overloaded", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    const { nodes, time } = cluster;
    const readMs = 20;
    await cluster.run(cluster.node(1).put("k", "value"));
    for (const { disk, clock } of nodes) {
      let freeAt = time.now() + 1_500;
      disk.pause = (work) => {
        if (work !== "getMany") return Promise.resolve();
        freeAt = Math.max(freeAt, time.now()) + readMs;
        return sleep(clock, freeAt - time.now());
      };
    }
    // Keeps each disk 60% busy, so hedging every read would overload it for good.
    const everyMs = readMs / 0.6;
    const reads: Promise<unknown>[] = [];
    for (const end = time.now() + 8_000; time.now() < end; await time.advance(everyMs)) {
      for (const node of nodes) reads.push(node.get("k", { r: 1 }).catch(() => {}));
    }
    const startedAt = time.now();
    expect(valueOf(await cluster.run(cluster.node(1).get("k", { r: 1 })))).toBe("value");
    expect(time.now() - startedAt).toBeLessThanOrEqual(2 * readMs);
    await cluster.run(Promise.all(reads));
  });

  test("tries another replica immediately if the slow one disconnects, even with the budget exhausted", async () => {
    const { cluster, key, reader } = await openWarmedUp();
    delayResponsesOf(cluster, "n2", 20);
    for (let i = 0; i < 12; i++) await cluster.run(reader.get(key));
    cluster.requests.length = 0;
    const read = reader.get(key);
    // The hedge delay passes, but there is no budget for a request to n3.
    await cluster.time.advance(2 * HEDGE_DELAY_MIN_MS);
    expect(cluster.requests.map(({ to }) => to)).toEqual(["n2"]);
    cluster.cut([reader], [cluster.node(2)]);
    const cutAt = cluster.time.now();
    expect(valueOf(await cluster.run(read))).toBe("value");
    expect(cluster.time.now() - cutAt).toBe(2 * LATENCY_MS);
    // The next read also takes a single round trip.
    await cluster.run(reader.get(key));
    expect(cluster.time.now() - cutAt).toBe(4 * LATENCY_MS);
  });
});

describe("a quorum request with unresponsive replicas (N=5 R=W=3)", () => {
  test("sends only one hedged request for one unresponsive replica", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { n: 5, r: 3, w: 3 } });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("expected five nodes");
    const key = cluster.keyReplicatedOn(n1, n2, n3, n4, n5);
    cluster.silence([n2]);
    await cluster.run(n1.put(key, "v"));
    const queried = cluster.requests.filter(({ kind }) => kind === "timestamp").map(({ to }) => to);
    expect(queried).toEqual(["n2", "n3", "n4"]);
    expect(n1.telemetry.count("hedges", "won")).toBe(1);
  });

  test("hedges again if the hedged request gets no response", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { n: 5, r: 3, w: 3 } });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("expected five nodes");
    const key = cluster.keyReplicatedOn(n1, n2, n3, n4, n5);
    await cluster.run(n1.put(key, "v"));
    cluster.silence([n2, n4]);
    cluster.requests.length = 0;
    const startedAt = cluster.time.now();
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("v");
    expect(cluster.requests.map(({ to, at }) => [to, at - startedAt])).toEqual([
      ["n2", 0],
      ["n3", 0],
      ["n4", HEDGE_DELAY_MAX_MS],
      ["n5", 2 * HEDGE_DELAY_MAX_MS],
    ]);
  });

  test("hedges again if the hedged request fails", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { n: 5, r: 3, w: 3 } });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("expected five nodes");
    const key = cluster.keyReplicatedOn(n1, n2, n3, n4, n5);
    cluster.silence([n2]);
    n4.disk.fail("getMany");
    const startedAt = cluster.time.now();
    await cluster.run(n1.put(key, "v"));
    const queried = cluster.requests.filter(({ kind }) => kind === "timestamp");
    expect(queried.map(({ to, at }) => [to, at - startedAt])).toEqual([
      ["n2", 0],
      ["n3", 0],
      ["n4", HEDGE_DELAY_MAX_MS],
      ["n5", 2 * HEDGE_DELAY_MAX_MS],
    ]);
  });
});
