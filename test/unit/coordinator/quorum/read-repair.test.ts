// A read that finds differing replicas writes the newest version back before it returns. If too few
// replicas confirm this write-back, the read fails with read-unconfirmed.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.
import { describe, expect, test } from "vitest";
import {
  failureOf,
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const TIMEOUT_MS = 400;

/** A cluster in which "new" replaced "old" only on the nodes numbered in `holders`. */
async function openDiverged(
  opts: VirtualClusterOptions & { readonly holders: readonly number[]; readonly n: number },
): Promise<{ cluster: VirtualCluster; key: string }> {
  const cluster = await VirtualCluster.open({ nodes: opts.n, ...opts });
  const key = cluster.keyReplicatedOn(...cluster.nodes);
  await cluster.run(cluster.node(1).put(key, "old", { w: "all" }));
  const missing = new Set(
    cluster.nodes.filter((_, i) => !opts.holders.includes(i + 1)).map(({ id }) => id),
  );
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ leg, to }) => {
    const write = leg === "request" && cluster.requests.at(-1)?.kind === "write";
    return write && missing.has(to) ? [] : [LATENCY_MS];
  };
  await cluster.run(cluster.node(1).put(key, "new", { w: opts.holders.length }));
  cluster.deliveryPolicy = () => [LATENCY_MS];
  expect(holders(cluster, key)).toEqual(opts.holders.map((i) => `n${i}`));
  cluster.requests.length = 0;
  return { cluster, key };
}

function holders(cluster: VirtualCluster, key: string): readonly string[] {
  return cluster.nodes.filter((_, i) => cluster.valuesOnDisk(key)[i] === "new").map(({ id }) => id);
}

function diskWriteCount(cluster: VirtualCluster): number {
  return cluster.nodes.reduce((sum, { disk }) => sum + disk.calls.batch, 0);
}

function readRepairCount({ telemetry }: VirtualNode, result: string): number {
  return telemetry.count("readRepairs", result);
}

describe("replicas that agree (N=3 R=W=2)", () => {
  test.each(["a value", "a tombstone", "nothing"])(
    "a read writes nothing if all replicas store %s",
    async (what) => {
      const cluster = await VirtualCluster.open();
      if (what === "a value") await cluster.run(cluster.node(1).put("k", "v"));
      if (what === "a tombstone") await cluster.run(cluster.node(1).delete("k"));
      await cluster.time.advance(100);
      const before = diskWriteCount(cluster);
      cluster.requests.length = 0;
      for (const node of cluster.nodes) {
        for (const r of ["one", "quorum", "all"] as const) await cluster.run(node.get("k", { r }));
      }
      await cluster.time.advance(1_000);
      expect(diskWriteCount(cluster)).toBe(before);
      const kinds = new Set(cluster.requests.map(({ kind }) => kind));
      expect([...kinds].filter((kind) => kind !== "digest" && kind !== "read")).toEqual([]);
      expect(kinds).toContain("digest");
    },
  );
});

describe("replicas that differ", () => {
  test("N=3 R=W=2: the newest version is written back before it is returned", async () => {
    const { cluster, key } = await openDiverged({ n: 3, holders: [1, 2] });
    const [n2, n3] = [cluster.node(2), cluster.node(3)];
    // Delay the repair of n2, so that the second confirmation must come from the coordinator's own
    // commit.
    cluster.deliveryPolicy = ({ leg, to }) => {
      const toHolder = leg === "request" && to === n2.id;
      return [toHolder && cluster.requests.at(-1)?.kind === "repair" ? 300 : LATENCY_MS];
    };
    const read = await cluster.run(n3.get(key));
    expect(valueOf(read)).toBe("new");
    expect(n3.record(key)?.version.timestamp).toBe(read.version?.timestamp);
    // "met" means that the write-back reached its quorum.
    expect(readRepairCount(n3, "met")).toBe(1);
    // The replica that the read did not query is repaired too, but is not reported as stale.
    expect(cluster.nodes.map(({ id }) => n3.telemetry.count("staleReplies", id))).toEqual([
      0, 0, 1,
    ]);
    // The repair was fsynced before the read returned.
    n3.losePower();
    expect(await cluster.run(n3.start().then(() => n3.record(key)?.version.timestamp))).toBe(
      read.version?.timestamp,
    );
  });

  test("a replica whose clock is an hour behind accepts a read repair (N=3 R=W=2)", async () => {
    const wallOffsetsMs = [0, 0, -3_600_000];
    const { cluster, key } = await openDiverged({ n: 3, holders: [1, 2], wallOffsetsMs });
    await cluster.run(cluster.node(1).get(key, { r: "all" }));
    await cluster.time.advance(100);
    expect(holders(cluster, key)).toEqual(["n1", "n2", "n3"]);
  });

  test("N=3 R=W=2: all replicas store identical bytes after a read repair", async () => {
    const { cluster, key } = await openDiverged({ n: 3, holders: [1, 2] });
    await cluster.run(cluster.node(3).get(key));
    await cluster.time.advance(100);
    const [onN1, onN2, onN3] = cluster.nodes.map((node) => node.record(key)?.bytes);
    expect(onN2).toEqual(onN1);
    expect(onN3).toEqual(onN1);
  });

  test("N=3 R=W=2: a tombstone is written back like a value", async () => {
    const cluster = await VirtualCluster.open();
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(cluster.node(1).put(key, "v"));
    await cluster.time.advance(100);
    cluster.deliveryPolicy = ({ leg, to }) => {
      const write = leg === "request" && cluster.requests.at(-1)?.kind === "write";
      return write && to === cluster.node(3).id ? [] : [LATENCY_MS];
    };
    await cluster.run(cluster.node(1).delete(key));
    cluster.deliveryPolicy = () => [LATENCY_MS];
    expect(cluster.valuesOnDisk(key)).toEqual([undefined, undefined, "v"]);
    const { version } = await cluster.run(cluster.node(3).get(key));
    expect(version).toMatchObject({ content: undefined });
    await cluster.time.advance(100);
    expect(cluster.valuesOnDisk(key)).toEqual([undefined, undefined, undefined]);
    expect(cluster.node(3).record(key)).toBeDefined();
  });

  test("N=3 R=2 W=1: a read copies a write from its only replica to a quorum", async () => {
    const { cluster, key } = await openDiverged({ n: 3, holders: [1], bucket: { w: 1 } });
    expect(valueOf(await cluster.run(cluster.node(1).get(key)))).toBe("new");
    expect(holders(cluster, key).length).toBeGreaterThanOrEqual(2);
    cluster.cut([cluster.node(1)], [cluster.node(2), cluster.node(3)]);
    expect(valueOf(await cluster.run(cluster.node(2).get(key)))).toBe("new");
  });

  // needed = max(R, W, N - R + 1), so that every later read overlaps a replica with the result.
  test.each([
    { n: 5, r: 2, w: 2, needed: 4 },
    { n: 5, r: 3, w: 3, needed: 3 },
    { n: 5, r: 2, w: 4, needed: 4 },
    { n: 5, r: 4, w: 2, needed: 4 },
    { n: 5, r: 5, w: 1, needed: 5 },
    { n: 3, r: 2, w: 3, needed: 3 },
    { n: 3, r: 3, w: 1, needed: 3 },
  ])("N=$n R=$r W=$w: a read returns once $needed replicas store its result", async (quorums) => {
    const { n, r, w, needed } = quorums;
    const { cluster, key } = await openDiverged({ n, holders: [1], bucket: { n, r, w } });
    const reader = cluster.node(2);
    // Stagger the write-backs, to show exactly how many the read waits for.
    let delayMs = 0;
    cluster.deliveryPolicy = ({ leg }) => {
      if (leg !== "request" || cluster.requests.at(-1)?.kind !== "repair") return [LATENCY_MS];
      delayMs += 10;
      return [delayMs];
    };
    expect(valueOf(await cluster.run(reader.get(key)))).toBe("new");
    expect(holders(cluster, key)).toHaveLength(needed);
    await cluster.time.advance(200);
    expect(holders(cluster, key)).toHaveLength(n);
  });

  test("a read repair succeeds alongside a newer write and does not overwrite it", async () => {
    const { cluster, key } = await openDiverged({ n: 3, holders: [1], bucket: { w: 1 } });
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    // n1's write-back takes 100 ms to arrive, so that the newer write overtakes it.
    cluster.deliveryPolicy = ({ from, leg }) => {
      const repair = leg === "request" && cluster.requests.at(-1)?.kind === "repair";
      return [repair && from === n1.id ? 100 : LATENCY_MS];
    };
    const read = n1.get(key);
    await cluster.time.advance(10);
    expect(cluster.requests).toContainEqual(expect.objectContaining({ kind: "repair", to: "n2" }));
    expect(cluster.valuesOnDisk(key)).toEqual(["new", "old", "old"]);
    await cluster.run(n2.put(key, "newer", { w: "all" }));
    expect(await Promise.race([read, Promise.resolve("pending")])).toBe("pending");
    expect(valueOf(await cluster.run(read))).toBe("new");
    await cluster.time.advance(500);
    expect(cluster.valuesOnDisk(key)).toEqual(["newer", "newer", "newer"]);
  });
});

describe("a read whose read repair cannot reach the 4 replicas that it needs (N=5 R=W=2)", () => {
  const bucket = { n: 5, r: 2, w: 2 };

  test("fails immediately with 503 read-unconfirmed if two replicas are unreachable", async () => {
    const { cluster, key } = await openDiverged({ n: 5, holders: [1], bucket });
    const [n1, n2, n3, n4, n5] = cluster.nodes;
    if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("expected five nodes");
    cluster.cut([n4, n5], [n1, n2, n3]);
    const startedAt = cluster.time.now();
    const error = await cluster.errorOf(n2.get(key));
    expect(error).toMatchObject({ code: "read-unconfirmed", status: 503, retry: "after" });
    expect(error.data).toMatchObject({ needed: 4 });
    expect(cluster.time.now() - startedAt).toBeLessThan(50);
    expect(readRepairCount(n2, "unreachable")).toBe(1);
    cluster.heal([n4, n5], [n1, n2, n3]);
    await cluster.untilConnected();
    expect(valueOf(await cluster.run(n2.get(key)))).toBe("new");
  });

  test("fails with 504 read-unconfirmed at the deadline if two replicas are unresponsive", async () => {
    const { cluster, key } = await openDiverged({ n: 5, holders: [1], bucket });
    const reader = cluster.node(2);
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([cluster.node(4), cluster.node(5)]);
    const startedAt = cluster.time.now();
    const error = await cluster.errorOf(reader.get(key, { timeoutMs: TIMEOUT_MS }));
    expect(error).toMatchObject({ code: "read-unconfirmed", status: 504 });
    expect(error.data).toMatchObject({ needed: 4, acked: 3, atDeadline: true });
    expect(cluster.time.now() - startedAt).toBe(TIMEOUT_MS);
    expect(readRepairCount(reader, "deadline")).toBe(1);
  });

  test("returns the value through every node once the network partition heals", async () => {
    const { cluster, key } = await openDiverged({ n: 5, holders: [1], bucket });
    const minority = [cluster.node(4), cluster.node(5)];
    const majority = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut(minority, majority);
    const withheld = await cluster.run(failureOf(cluster.node(2).get(key)));
    expect(withheld.code).toBe("read-unconfirmed");
    cluster.heal(minority, majority);
    await cluster.untilConnected();
    expect(valueOf(await cluster.run(cluster.node(1).get(key)))).toBe("new");
    for (const reader of cluster.nodes) {
      expect(valueOf(await cluster.run(reader.get(key)))).toBe("new");
    }
  });
});
