// After `IDLE_AFTER_MS` without requests, members enter idle mode and send fewer heartbeats.

import { describe, expect, test } from "vitest";
import type { NodeId } from "../../../../../src/core/ids.ts";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
} from "../../../../support/virtual/virtual-cluster.ts";

const IDLE_AFTER_MS = 3_000;
const HEARTBEAT_MS = 200;
/** The normal interval with the most jitter. */
const HEARTBEAT_MS_MAX = 1.25 * HEARTBEAT_MS;
const ROUND_TRIP_MS = 2 * LATENCY_MS;
/** Lower limits for the mean idle interval, which grows with the number of members. */
const IDLE_INTERVAL_MS_MIN = { threeNodes: 650, sixNodes: 1_600 };
const OPTIONS = { restAfterMs: IDLE_AFTER_MS, clockOffsetMaxMs: 500 };

interface SentHeartbeat {
  readonly from: NodeId;
  readonly to: NodeId;
}

async function idleCluster(nodes: number): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ nodes, options: OPTIONS });
  await cluster.time.advance(3 * IDLE_AFTER_MS);
  return cluster;
}

async function heartbeatsDuring(
  cluster: VirtualCluster,
  ms: number,
): Promise<readonly SentHeartbeat[]> {
  const heartbeats: SentHeartbeat[] = [];
  const { deliveryPolicy } = cluster;
  // A delivery policy returns a message's delay as [ms], or [] to drop it.
  cluster.deliveryPolicy = (message) => {
    const { from, leg, payload, to } = message;
    const isHeartbeat = leg === "request" && decodeRequest(payload).request.kind === "heartbeat";
    if (isHeartbeat) heartbeats.push({ from, to });
    return deliveryPolicy(message);
  };
  await cluster.time.advance(ms);
  cluster.deliveryPolicy = deliveryPolicy;
  return heartbeats;
}

/** The mean interval between heartbeats from one node to another. */
async function meanIntervalMs(cluster: VirtualCluster, withinMs: number): Promise<number> {
  const { length } = cluster.nodes;
  const heartbeats = await heartbeatsDuring(cluster, withinMs);
  return (withinMs * length * (length - 1)) / heartbeats.length;
}

describe("members in idle mode (fewer heartbeats while there are no requests)", () => {
  test.each([
    { nodes: 3, minMs: IDLE_INTERVAL_MS_MIN.threeNodes, maxMs: 850 },
    { nodes: 6, minMs: IDLE_INTERVAL_MS_MIN.sixNodes, maxMs: 2_100 },
  ])(
    "send heartbeats every $minMs to $maxMs ms in a cluster of $nodes",
    async ({ nodes, minMs, maxMs }) => {
      const ms = await meanIntervalMs(await idleCluster(nodes), 20_000);
      expect(ms).toBeGreaterThan(minMs);
      expect(ms).toBeLessThan(maxMs);
    },
  );

  test("keep the reduced heartbeat rate on links with 80 ms of latency", async () => {
    const cluster = await idleCluster(3);
    cluster.deliveryPolicy = () => [80];
    await cluster.time.advance(10_000);
    expect(await meanIntervalMs(cluster, 20_000)).toBeGreaterThan(IDLE_INTERVAL_MS_MIN.threeNodes);
  });

  test.each([2_000, 60_000])(
    "serve again within half a second when all clocks jump by %i ms",
    async (ms) => {
      const cluster = await idleCluster(6);
      for (const node of cluster.nodes) node.wallOffsetMs = ms;
      await cluster.time.advance(500);
      expect(cluster.nodes.flatMap((node) => node.clockProblem ?? [])).toEqual([]);
      const startedAt = cluster.time.now();
      await cluster.run(cluster.node(1).get("k"));
      expect(cluster.time.now() - startedAt).toBe(ROUND_TRIP_MS);
    },
  );

  test("leave idle mode while a clock is an hour ahead, and re-enter it once the clock is corrected", async () => {
    const cluster = await idleCluster(3);
    const skewed = cluster.node(2);
    skewed.wallOffsetMs = 3_600_000;
    await cluster.time.advance(3 * IDLE_AFTER_MS);
    expect((await cluster.errorOf(skewed.get("k"))).code).toBe("clock-unsafe");
    const heartbeats = await heartbeatsDuring(cluster, 2_000);
    // The normal rate: at least 8 heartbeats in 2 s to each of 2 peers.
    expect(heartbeats.filter(({ from }) => from === skewed.id).length).toBeGreaterThanOrEqual(16);
    skewed.wallOffsetMs = 0;
    await cluster.run(skewed.put("k", "v"));
    await cluster.time.advance(3 * IDLE_AFTER_MS);
    expect(await meanIntervalMs(cluster, 10_000)).toBeGreaterThan(IDLE_INTERVAL_MS_MIN.threeNodes);
  });

  test("keep their configuration leases, and serve a read in one round trip", async () => {
    const cluster = await idleCluster(6);
    await cluster.time.advance(20_000);
    const startedAt = cluster.time.now();
    await cluster.run(cluster.node(1).get("k"));
    expect(cluster.time.now() - startedAt).toBe(ROUND_TRIP_MS);
  });

  test("return to the normal heartbeat rate after a write, and go idle again later", async () => {
    const cluster = await idleCluster(6);
    await cluster.run(cluster.node(1).put("k", "v"));
    await cluster.time.advance(2 * HEARTBEAT_MS);
    expect(await meanIntervalMs(cluster, 2_000)).toBeLessThan(HEARTBEAT_MS_MAX);
    await cluster.time.advance(3 * IDLE_AFTER_MS);
    expect(await meanIntervalMs(cluster, 10_000)).toBeGreaterThan(IDLE_INTERVAL_MS_MIN.sixNodes);
    expect(valueOf(await cluster.run(cluster.node(2).get("k")))).toBe("v");
  });

  test("contact all peers within a normal heartbeat interval when their disk fills up or is freed", async () => {
    const cluster = await idleCluster(3);
    const node = cluster.node(3);
    const { capacityBytes, freeBytes } = node.disk;
    for (const isFull of [true, false, true, false, true, false]) {
      node.disk.capacityBytes = isFull ? capacityBytes - freeBytes : capacityBytes;
      await cluster.time.runUntil(() => node.readOnly === isFull, { withinMs: 2_000 });
      const heartbeats = await heartbeatsDuring(cluster, HEARTBEAT_MS);
      const targets = heartbeats.filter(({ from }) => from === node.id).map(({ to }) => to);
      expect(new Set(targets).size).toBe(2);
      await cluster.time.advance(2 * IDLE_AFTER_MS);
    }
  });

  test("keep the normal heartbeat rate towards a peer that is not idle", async () => {
    const cluster = await idleCluster(5);
    const busy = cluster.node(5);
    await cluster.run(busy.stop());
    // This node would go idle only after a day.
    await cluster.run(busy.start({ restAfterMs: 86_400_000 }));
    await cluster.time.advance(5 * IDLE_AFTER_MS);
    const heartbeats = await heartbeatsDuring(cluster, 10_000);
    const fromFirst = heartbeats.filter(({ from }) => from === cluster.node(1).id);
    const countTo = (id: NodeId): number => fromFirst.filter(({ to }) => to === id).length;
    expect(countTo(busy.id)).toBeGreaterThan(10_000 / HEARTBEAT_MS_MAX);
    expect(countTo(cluster.node(2).id)).toBeLessThan(10);
  });

  test("shut down within two normal heartbeat intervals", async () => {
    const cluster = await idleCluster(6);
    const startedAt = cluster.time.now();
    await cluster.run(cluster.node(3).stop());
    expect(cluster.time.now() - startedAt).toBeLessThan(2 * HEARTBEAT_MS_MAX);
  });

  test("suspect a silent peer within one idle interval plus the failure detector's timeout", async () => {
    const cluster = await idleCluster(6);
    const [first, silent] = [cluster.node(1), cluster.node(2)];
    cluster.silence([silent]);
    // The longest idle interval, the failure detector's timeout, and a margin.
    await cluster.time.advance(2_500 + 600 + HEARTBEAT_MS);
    expect(first.isConnectedTo(silent)).toBe(false);
  });
});

test("an active member of a 7-node cluster sends heartbeats to all peers in one burst per interval, and keeps its lease", async () => {
  const cluster = await VirtualCluster.open({ nodes: 7 });
  await cluster.time.advance(1_000);
  const sendTimes: number[] = [];
  cluster.deliveryPolicy = ({ from, leg }) => {
    if (from === "n1" && leg === "request") sendTimes.push(cluster.time.now());
    return [LATENCY_MS];
  };
  const heartbeats = await heartbeatsDuring(cluster, 10_000);
  expect(heartbeats.filter(({ from }) => from === "n1").length).toBeGreaterThan(
    (6 * 10_000) / HEARTBEAT_MS_MAX,
  );
  // A gap of more than 2 ms starts a new burst, which should hold one heartbeat for each of the 6 peers.
  const bursts = sendTimes.filter((at, nth) => at - (sendTimes[nth - 1] ?? 0) > 2);
  expect(bursts.length).toBeLessThan(sendTimes.length / 5);
  const startedAt = cluster.time.now();
  await cluster.run(cluster.node(1).get("k"));
  expect(cluster.time.now() - startedAt).toBe(ROUND_TRIP_MS);
});
