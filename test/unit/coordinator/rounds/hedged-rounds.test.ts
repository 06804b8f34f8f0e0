import { describe, expect, test } from "vitest";
import { sleep } from "../../../../src/ports/clock.ts";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const LONGEST_MS = 50;
const SHORTEST_MS = 5;
const BUDGET_MAX = 10;

/** n1 reads a key of which n2 is the second replica and n3 the spare; 100 answers were timed. */
async function timed(
  options = {},
): Promise<{ cluster: VirtualCluster; key: string; reader: VirtualNode }> {
  const cluster = await VirtualCluster.open({ options });
  const reader = cluster.node(1);
  const key = cluster.keyOf(reader, cluster.node(2), cluster.node(3));
  await cluster.run(reader.put(key, "value"));
  for (let i = 0; i < 100; i++) await cluster.run(reader.get(key));
  cluster.requests.length = 0;
  return { cluster, key, reader };
}

/** Silent for a moment only, so nobody becomes suspect. */
function holdsAnswersOf(cluster: VirtualCluster, node: string, forMs: number): void {
  cluster.fate = ({ from, leg }) => [from === node && leg === "answer" ? forMs : LATENCY_MS];
}

describe("a silent replica of a read", () => {
  test("is joined by a spare after the p99 of first answers, once 100 are known", async () => {
    const { cluster, key, reader } = await timed();
    holdsAnswersOf(cluster, "n2", 40);
    const begun = cluster.time.now();
    expect(valueOf(await cluster.run(reader.get(key)))).toBe("value");
    expect(cluster.requests.map(({ to, at }) => [to, at - begun])).toEqual([
      ["n2", 0],
      ["n3", SHORTEST_MS],
    ]);
    expect(cluster.time.now() - begun).toBe(SHORTEST_MS + 2 * LATENCY_MS);
    expect(reader.telemetry.count("hedges", "won")).toBe(1);
  });

  test("that answers before its spare: the spare was wasted, its late answer changes nothing", async () => {
    const { cluster, key, reader } = await timed();
    cluster.fate = ({ from, leg }) => {
      if (leg !== "answer") return [LATENCY_MS];
      return [from === "n2" ? 8 : from === "n3" ? 30 : LATENCY_MS];
    };
    const begun = cluster.time.now();
    expect((await cluster.run(reader.get(key))).quorum.acked).toBe(2);
    expect(cluster.time.now() - begun).toBe(9);
    await cluster.time.advance(100);
    expect(reader.telemetry.count("hedges", "wasted")).toBe(1);
    expect(reader.telemetry.count("hedges", "won")).toBe(0);
  });

  test("the delay follows first tries, not what spares make of them", async () => {
    const { cluster, key, reader } = await timed();
    holdsAnswersOf(cluster, "n2", 40);
    for (let i = 0; i < 3; i++) {
      await cluster.run(reader.get(key));
      await cluster.time.advance(41);
    }
    // 3 of 104 took 41 ms: by the first answer of each round none took more than 7.
    holdsAnswersOf(cluster, "n2", LATENCY_MS);
    for (let i = 0; i < 28; i++) await cluster.run(reader.get(key));
    holdsAnswersOf(cluster, "n2", 200);
    cluster.requests.length = 0;
    const begun = cluster.time.now();
    await cluster.run(reader.get(key));
    expect(cluster.requests.map(({ to, at }) => [to, at - begun])).toEqual([
      ["n2", 0],
      ["n3", 41],
    ]);
  });

  test("is joined by a spare as early where most that is asked of others is to mint, which waits for disks", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4, bucket: { mode: "siblings" } });
    const [n1, n2, n3, n4] = [1, 2, 3, 4].map((number) => cluster.node(number));
    if (!n1 || !n2 || !n3 || !n4) throw new Error("four nodes");
    const key = cluster.keyOf(n1, n2, n3);
    for (let i = 0; i < 100; i++) await cluster.run(n4.get(key));
    for (const node of cluster.nodes) node.disk.pause = () => sleep(node.clock, 20);
    for (let i = 0; i < 64; i++) await cluster.run(n4.put(key, "value"));
    cluster.silence([n1]);
    cluster.requests.length = 0;
    const begun = cluster.time.now();
    expect(valueOf(await cluster.run(n4.get(key)))).toBe("value");
    expect(cluster.requests.map(({ to, at }) => [to, at - begun])).toEqual([
      ["n1", 0],
      ["n2", 0],
      ["n3", SHORTEST_MS],
    ]);
  });

  test("costs no more spares than the budget: 10 at once, and 1 for every 20 rounds", async () => {
    const { cluster, key, reader } = await timed();
    holdsAnswersOf(cluster, "n2", 20);
    const reads = 60;
    for (let i = 0; i < reads; i++) await cluster.run(reader.get(key));
    const hedging = cluster.requests.filter(({ to }) => to === "n3").length;
    expect(hedging).toBeLessThanOrEqual(BUDGET_MAX + reads / 20);
    expect(hedging).toBeGreaterThan(BUDGET_MAX + reads / 20 - 2);
    expect(reader.telemetry.count("hedges", "over-budget")).toBe(reads - hedging);
    expect(reader.telemetry.count("spareRequests", "read")).toBe(hedging);
  });

  test("is replaced beyond the budget once it is suspect, within 50 ms of that", async () => {
    const { cluster, key, reader } = await timed();
    holdsAnswersOf(cluster, "n2", 20);
    for (let i = 0; i < 12; i++) await cluster.run(reader.get(key));
    cluster.silence([cluster.node(2)]);
    const reads = Array.from({ length: 30 }, () => reader.get(key));
    const begun = cluster.time.now();
    await cluster.run(Promise.all(reads));
    expect(reader.telemetry.count("suspicions", "n2")).toBe(1);
    const suspectAt = cluster.time.now() - begun;
    expect(suspectAt).toBeLessThan(300 + 50 + LONGEST_MS + 2 * LATENCY_MS);
  });

  test("is replaced beyond the budget also where it is the reader's own, whose disk hangs", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    const reader = cluster.node(1);
    await cluster.run(reader.put("k", "value"));
    reader.disk.pause = (work) => (work === "getMany" ? new Promise(() => {}) : Promise.resolve());
    for (let i = 0; i < 2 * BUDGET_MAX; i++) {
      const begun = cluster.time.now();
      expect(valueOf(await cluster.run(reader.get("k")))).toBe("value");
      expect(cluster.time.now() - begun).toBeLessThanOrEqual(300 + LONGEST_MS);
    }
  });

  test("is not replaced beyond the budget where all are slow: disks with 60 % load recover from a pause of 1.5 s", async () => {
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
    const everyMs = readMs / 0.6;
    const reads: Promise<unknown>[] = [];
    for (const end = time.now() + 8_000; time.now() < end; await time.advance(everyMs)) {
      for (const node of nodes) reads.push(node.get("k", { r: 1 }).catch(() => {}));
    }
    const begun = time.now();
    expect(valueOf(await cluster.run(cluster.node(1).get("k", { r: 1 })))).toBe("value");
    expect(time.now() - begun).toBeLessThanOrEqual(2 * readMs);
    await cluster.run(Promise.all(reads));
  });

  test("is replaced beyond the budget at once when it fails", async () => {
    const { cluster, key, reader } = await timed();
    holdsAnswersOf(cluster, "n2", 20);
    for (let i = 0; i < 12; i++) await cluster.run(reader.get(key));
    cluster.cut([reader], [cluster.node(2)]);
    const begun = cluster.time.now();
    await cluster.run(reader.get(key));
    expect(cluster.time.now() - begun).toBe(2 * LATENCY_MS);
  });
});

describe("a round with silent replicas (N=5 R=W=3)", () => {
  test("asks one spare for each, not all of them", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { n: 5, r: 3, w: 3 } });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("five nodes");
    const key = cluster.keyOf(n1, n2, n3, n4, n5);
    cluster.silence([n2]);
    await cluster.run(n1.put(key, "v"));
    const learned = cluster.requests.filter(({ kind }) => kind === "learn").map(({ to }) => to);
    expect(learned).toEqual(["n2", "n3", "n4"]);
    expect(n1.telemetry.count("hedges", "won")).toBe(1);
  });

  test("a spare that is silent too is followed by the next one", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { n: 5, r: 3, w: 3 } });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("five nodes");
    const key = cluster.keyOf(n1, n2, n3, n4, n5);
    await cluster.run(n1.put(key, "v"));
    cluster.silence([n2, n4]);
    cluster.requests.length = 0;
    const begun = cluster.time.now();
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("v");
    expect(cluster.requests.map(({ to, at }) => [to, at - begun])).toEqual([
      ["n2", 0],
      ["n3", 0],
      ["n4", LONGEST_MS],
      ["n5", 2 * LONGEST_MS],
    ]);
  });

  test("a spare that fails is followed by the next one", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { n: 5, r: 3, w: 3 } });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("five nodes");
    const key = cluster.keyOf(n1, n2, n3, n4, n5);
    cluster.silence([n2]);
    n4.disk.fail("getMany");
    const begun = cluster.time.now();
    await cluster.run(n1.put(key, "v"));
    const learned = cluster.requests.filter(({ kind }) => kind === "learn");
    expect(learned.map(({ to, at }) => [to, at - begun])).toEqual([
      ["n2", 0],
      ["n3", 0],
      ["n4", LONGEST_MS],
      ["n5", 2 * LONGEST_MS],
    ]);
  });
});
