// Nodes measure their clock offsets by heartbeats. A node whose clock differs from most of the cluster
// by more than `clockOffsetMaxMs` rejects client requests with clock-unsafe.

import { describe, expect, test } from "vitest";
import { VERSION } from "../../../../../src/core/releases/build.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { msOfTimestamp } from "../../../../../src/core/hlc.ts";
import { PEER_REPORTS_MS_MAX } from "../../../../../src/node/cluster/resync/resync.ts";
import {
  failureOf,
  valueOf,
  VirtualCluster,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const OFFSET_MS_MAX = 500;
const MEASURE_OFFSETS_MS = 1_000;

/** Opens a cluster with the clock guard enabled, and waits until the offsets are measured. */
async function openWithClockGuard(opts: VirtualClusterOptions): Promise<VirtualCluster> {
  const options = { clockOffsetMaxMs: OFFSET_MS_MAX, ...opts.options };
  const cluster = await VirtualCluster.open({ ...opts, options });
  await cluster.time.advance(MEASURE_OFFSETS_MS);
  cluster.requests.length = 0;
  return cluster;
}

test.each(["lww", "siblings", "strong"] as const)(
  "a temporary clock jump during a write does not affect later timestamps, even after a restart (%s)",
  async (mode) => {
    const cluster = await openWithClockGuard({ bucket: { mode } });
    const n1 = cluster.node(1);
    // A key whose replicas are in this order.
    const key = cluster.keyReplicatedOn(n1, cluster.node(2), cluster.node(3));
    // The write may still succeed, because n1 can forward it to another replica.
    const writing = n1.put(key, "early").then(
      () => "written",
      (error: unknown) => (error instanceof KvError ? error.code : error),
    );
    await cluster.time.advance(1);
    n1.clock.wallOffsetMs = 86_400_000;
    expect(["clock-unsafe", "written"]).toContain(await cluster.run(writing));
    n1.clock.wallOffsetMs = 0;
    for (const value of ["before the restart", "after the restart"]) {
      const { version } = await cluster.run(n1.put(key, value));
      expect(msOfTimestamp(version.timestamp) - n1.clock.wallMs()).toBeLessThan(OFFSET_MS_MAX);
      await cluster.run(n1.stop());
      await cluster.run(n1.start());
      await cluster.untilConnected();
      await cluster.time.advance(MEASURE_OFFSETS_MS);
    }
  },
);

test.each([1, 2, 3])(
  "a clock jump during a write does not expire a sibling early (jump at disk read %i)",
  async (at) => {
    const bucket = { mode: "siblings", blindWrites: "sibling" } as const;
    const cluster = await openWithClockGuard({ bucket, options: { recordCacheBytes: 0 } });
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(n1.put(key, "unexpired", { ttlSeconds: 3_600, w: 3 }));
    let reads = 0;
    n1.disk.pause = async (work) => {
      if (work === "getMany" && ++reads === at) n1.clock.wallOffsetMs = 86_400_000;
    };
    await cluster.run(n1.put(key, "concurrent").catch(() => {}));
    expect(reads).toBeGreaterThanOrEqual(at);
    n1.clock.wallOffsetMs = 0;
    await cluster.time.advance(MEASURE_OFFSETS_MS);
    const { siblings, version } = await cluster.run(n2.get(key));
    const values = [...siblings, version].map((it) => it && valueOf({ version: it }));
    expect(values).toContain("unexpired");
  },
);

describe("clock skew (N=3 R=W=2)", () => {
  test.each([600, -600, 60_000, -3_600_000])(
    "a node skewed by %i ms refuses to coordinate, but still serves as a replica",
    async (skewMs) => {
      const cluster = await openWithClockGuard({ wallOffsetsMs: [skewMs, 0, 0] });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      for (const operation of [() => n1.get("k"), () => n1.put("k", "v"), () => n1.delete("k")]) {
        const error = await failureOf(operation());
        expect(error).toMatchObject({ code: "clock-unsafe", status: 503, outcome: "not-applied" });
        expect(error.retry).toBe("after");
        expect(error.data.retryAfterMs).toBeGreaterThan(0);
        expect(error.message).toContain(`n2 is ${Math.abs(skewMs)} ms`);
      }
      expect(cluster.requests).toEqual([]);
      expect(n1.telemetry.count("requests", "read", "lww", "clock-unsafe")).toBe(1);
      await cluster.run(n2.put("k", "v", { w: 3 }));
      expect(valueOf(await cluster.run(n3.get("k", { r: 3 })))).toBe("v");
      // The value on each node's disk, in node order.
      expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", "v"]);
    },
  );

  test("a skewed node rejects a retried write with outcome unknown, as the first attempt may have applied", async () => {
    const cluster = await openWithClockGuard({ wallOffsetsMs: [60_000, 0, 0] });
    const writeId = writeIdOf("w-1");
    const error = await cluster.errorOf(cluster.node(1).put("k", "v", { attempt: 2, writeId }));
    expect(error).toMatchObject({ code: "clock-unsafe", outcome: "unknown" });
  });

  test("a node skewed by less than the limit keeps coordinating", async () => {
    const cluster = await openWithClockGuard({ wallOffsetsMs: [490, 0, 0] });
    await cluster.run(cluster.node(1).put("k", "v"));
    expect(cluster.node(1).clockProblem).toBeUndefined();
  });

  test("a node rejects operations as soon as it has measured the skew against both peers", async () => {
    const cluster = await openWithClockGuard({});
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    for (const { clock } of [n2, n3]) clock.wallOffsetMs = 60_000;
    const isSkewed = (peer: VirtualNode): boolean =>
      (n1.member(peer).clockOffset?.offsetMs ?? 0) > 2 * OFFSET_MS_MAX;
    await cluster.time.runUntil(() => isSkewed(n2) && isSkewed(n3));
    expect((await cluster.errorOf(n1.get("k"))).code).toBe("clock-unsafe");
  });

  test("a node rejects operations as soon as its clock jumps, and accepts them as soon as it is corrected", async () => {
    const cluster = await openWithClockGuard({});
    const node = cluster.node(1);
    node.clock.wallOffsetMs = 60_000;
    expect((await cluster.errorOf(node.get("k"))).code).toBe("clock-unsafe");
    node.clock.wallOffsetMs = 0;
    await cluster.run(node.put("k", "v"));
    const lines = node.telemetry.lines.filter(({ message }) => message.includes("clock is"));
    expect(lines.map(({ level }) => level)).toEqual(["error", "info"]);
  });

  test("offsets are reported in the member status and in gauges", async () => {
    const cluster = await openWithClockGuard({ wallOffsetsMs: [0, 0, 2_000] });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    expect(n1.clockProblem).toBeUndefined();
    expect(n3.clockProblem).toMatch(
      /differ from this node's by more than 500 ms: n1 is 2000 ms behind, n2 is 2000 ms behind$/,
    );
    // `errorMs` is the uncertainty of the measurement.
    expect(n1.member(n3)).toEqual({
      state: { kind: "connected" },
      release: VERSION,
      clockOffset: { offsetMs: 2_000, errorMs: 2 },
    });
    expect(n3.member(n2).clockOffset).toEqual({ offsetMs: -2_000, errorMs: 2 });
    expect(n1.member(n1)).toEqual({ state: { kind: "self" }, release: VERSION });
    expect(n3.telemetry.gauge("clockUnsafe")).toBe(1);
    // The gauge is in seconds.
    expect(n1.telemetry.gauge("clockOffset", "n3")).toBe(2);
  });

  test("a skewed node keeps coordinating if it cannot reach any peer to measure against", async () => {
    const cluster = await VirtualCluster.open({
      options: { clockOffsetMaxMs: OFFSET_MS_MAX },
      wallOffsetsMs: [60_000, 0, 0],
    });
    const node = cluster.node(1);
    cluster.cut([node], [cluster.node(2), cluster.node(3)]);
    node.kill();
    await cluster.run(node.start());
    // A starting node waits this long before it assumes that its peers are down.
    await cluster.time.advance(PEER_REPORTS_MS_MAX);
    await cluster.run(node.put("k", "v", { w: 1 }));
    expect(node.clockProblem).toBeUndefined();
  });

  test("a starting node detects its skew before it receives any request from a peer", async () => {
    const cluster = await openWithClockGuard({});
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    n1.kill();
    n1.wallOffsetMs = 86_400_000;
    // The peers respond to n1, but their own requests to it are dropped.
    cluster.deliveryPolicy = ({ leg, from, to }) =>
      leg === "request" && to === n1.id && from !== n1.id ? [] : [1];
    void n1.start();
    await cluster.time.runUntil(() => n1.clockProblem !== undefined, { withinMs: 2_000 });
    expect(n1.clockProblem).toContain(`${n2.id} is 86400000 ms behind, ${n3.id} is`);
  });

  test("a skewed node whose peers are all dead resumes only after its clock is changed", async () => {
    const cluster = await openWithClockGuard({
      bucket: { n: 3, r: 1, w: 1 },
      wallOffsetsMs: [2_000, 0, 0],
    });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    for (const node of [n2, n3]) node.kill();
    await cluster.time.advance(60_000);
    expect((await cluster.errorOf(n1.get("k"))).code).toBe("clock-unsafe");
    // The peers' clocks may have been the wrong ones, and no node is left to compare with.
    n1.clock.wallOffsetMs = 10_000;
    await cluster.run(n1.put("k", "v"));
    expect(valueOf(await cluster.run(n1.get("k")))).toBe("v");
    for (const node of [n2, n3]) await cluster.run(node.start());
    await cluster.untilConnected();
    await cluster.time.advance(MEASURE_OFFSETS_MS);
    expect((await cluster.errorOf(n1.get("k"))).code).toBe("clock-unsafe");
  });

  test("in a two-node cluster both nodes keep serving, as no majority can say which clock is wrong", async () => {
    const cluster = await openWithClockGuard({ nodes: 2, wallOffsetsMs: [60_000, 0] });
    await cluster.run(cluster.node(1).put("k", "from the fast clock"));
    await cluster.run(cluster.node(2).put("k", "later"));
    expect(valueOf(await cluster.run(cluster.node(1).get("k")))).toBe("later");
    expect(cluster.nodes.map(({ clockProblem }) => clockProblem)).toEqual([undefined, undefined]);
  });

  test("when all three clocks disagree, every node rejects reads, including the middle one", async () => {
    const cluster = await openWithClockGuard({ wallOffsetsMs: [60_000, 0, -60_000] });
    for (const node of cluster.nodes) {
      expect((await cluster.errorOf(node.get("k"))).code).toBe("clock-unsafe");
    }
  });

  test("a replica counts the future timestamps that it receives from a skewed node", async () => {
    const cluster = await openWithClockGuard({ nodes: 2, wallOffsetsMs: [60_000, 0] });
    await cluster.run(cluster.node(1).put("k", "v"));
    expect(cluster.node(2).telemetry.count("timestampsAhead")).toBe(1);
    expect(cluster.node(1).telemetry.count("timestampsAhead")).toBe(0);
  });
});
