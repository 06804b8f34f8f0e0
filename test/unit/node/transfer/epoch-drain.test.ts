// Before it copies or deletes data, a rebalance waits for operations that began under the previous
// layout epoch. Nodes report when theirs have drained; without a report, it waits out the timeout.

import { setImmediate } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { RunningOperations } from "../../../../src/coordinator/admission/running-operations.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { decodeHeartbeatResponse } from "../../../../src/core/messages/heartbeat.ts";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import type { PeerRequest } from "../../../../src/core/messages/request.ts";
import { FEATURES } from "../../../../src/core/releases/features.ts";
import { suspendAwareClock } from "../../../../src/node/io/suspend-aware-clock.ts";
import { EpochDrain } from "../../../../src/node/transfer/epoch-drain.ts";
import { additionOf, clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualClock, VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { LATENCY_MS, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualClusterOptions } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

/** The default of `requestTimeoutMaxMs`. */
const TIMEOUT_MS = 30_000;
const QUICK_MS = 3_000;
const LONG = { timeoutMs: TIMEOUT_MS };

function open(overrides: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  return VirtualCluster.open({ ...overrides, options: { peerSilenceMs: 600_000 } });
}

/** The virtual time until the change is complete, including the handoff cleanup. */
async function msOf(cluster: VirtualCluster, change: () => Promise<unknown>): Promise<number> {
  const startedAt = cluster.time.now();
  await cluster.run(change());
  await cluster.untilRebalanced();
  return cluster.time.now() - startedAt;
}

async function joinMs(cluster: VirtualCluster): Promise<number> {
  const node = cluster.machine();
  await cluster.run(node.start());
  return msOf(cluster, () => cluster.node(1).change(additionOf(node)));
}

/** Joins a node, and returns the nodes that its transfer is still waiting for after QUICK_MS. */
async function awaitedByJoin(cluster: VirtualCluster): Promise<unknown> {
  const joining = await cluster.join();
  await cluster.time.advance(QUICK_MS);
  return joining.drain?.awaited;
}

/** Drops the responses of this kind that are sent to the node. */
function stall(cluster: VirtualCluster, node: VirtualNode, kind: PeerRequest["kind"]): void {
  cluster.deliveryPolicy = ({ leg, to, request }) =>
    leg === "response" && to === node.id && decodeRequest(request).request.kind === kind
      ? []
      : [LATENCY_MS];
}

async function restart(cluster: VirtualCluster, node: VirtualNode): Promise<void> {
  await cluster.run(node.stop());
  await cluster.run(node.start());
  await cluster.untilConnected();
}

describe("a rebalance completes without waiting out the request timeout", () => {
  test("for back-to-back changes on an idle cluster with a coordinator-only node", async () => {
    const cluster = await open();
    await cluster.coordinator();
    await cluster.time.advance(120_000);
    expect(await joinMs(cluster)).toBeLessThan(QUICK_MS);
    const four = cluster.node(4);
    await cluster.run(cluster.node(1).change({ kind: "remove-member", id: four.id }));
    await cluster.time.runUntil(() => !four.isMember);
    four.kill();
    expect(await joinMs(cluster)).toBeLessThan(QUICK_MS);
  });

  test("when a member is declared dead", async () => {
    const cluster = await open({ nodes: 4 });
    cluster.node(4).kill();
    await cluster.time.advance(60_000);
    const removal = () => cluster.node(1).change({ ...NO_PLAN, dead: [cluster.node(4).id] });
    expect(await msOf(cluster, removal)).toBeLessThan(TIMEOUT_MS);
  });

  test("while a watch and a waiting write are pending", async () => {
    const cluster = await open({ bucket: { mode: "strong" } });
    const two = cluster.node(2);
    await cluster.time.advance(QUICK_MS);
    await cluster.run(two.put("lock", "held"));
    const condition = { ifNoneMatch: ["*"] } as const;
    const wait = { hasLeft: () => false };
    const waiting = two
      .put("lock", "next", { ...LONG, condition, wait })
      .catch((error: unknown) => error);
    const watching = two.operations.watch(
      { ...LONG, bucket: DEFAULT_BUCKET, key: parseKey(utf8("lock")), r: undefined },
      () => false,
    );
    expect(await joinMs(cluster)).toBeLessThan(QUICK_MS);
    expect(await Promise.race([waiting, watching, Promise.resolve("running")])).toBe("running");
  });
});

describe("a transfer reports that it is waiting for", () => {
  test("a member that does not respond, until the timeout", async () => {
    const cluster = await open({ nodes: 4 });
    const four = cluster.node(4);
    four.kill();
    const joining = await cluster.join();
    await cluster.time.runUntil(() => joining.drain?.leftMs !== undefined);
    expect(joining.drain?.awaited).toEqual([{ node: four.id, why: "unreachable" }]);
    await cluster.time.advance(TIMEOUT_MS - 1_000);
    expect(cluster.requests.filter(({ kind }) => kind === "scan")).toEqual([]);
    await cluster.time.advance(2_000);
    expect(cluster.requests.some(({ kind }) => kind === "scan")).toBe(true);
  });

  test("a sequencer whose coordinator has died", async () => {
    const cluster = await open({ nodes: 4, bucket: { mode: "strong" } });
    const [one, two, three, four] = [1, 2, 3, 4].map((number) => cluster.node(number));
    if (!one || !two || !three || !four) throw new Error("there are four nodes");
    stall(cluster, two, "accept");
    void four.put(cluster.keyOf(two, one, three), "v", LONG).catch(() => {});
    await cluster.time.advance(100);
    four.kill();
    await cluster.run(four.start());
    expect(await awaitedByJoin(cluster)).toEqual([{ node: two.id, why: "requests" }]);
  });

  test("a coordinator-only node with a running write", async () => {
    const cluster = await open();
    const coordinator = await cluster.coordinator();
    await cluster.time.advance(1_000);
    stall(cluster, coordinator, "timestamp");
    void coordinator.put("key", "v", LONG).catch(() => {});
    expect(await awaitedByJoin(cluster)).toEqual([
      { node: expect.stringMatching(/^c1-/), why: "coordinator" },
    ]);
  });

  test("a member that has forgotten its coordinator-only nodes in a restart", async () => {
    const cluster = await open();
    await cluster.coordinator();
    await cluster.time.advance(1_000);
    await restart(cluster, cluster.node(2));
    await cluster.time.advance(12_000);
    expect(await awaitedByJoin(cluster)).toEqual([{ node: "n2", why: "restarted" }]);
  });
});

test("a peer that does not support drain reports is sent none", async () => {
  const cluster = await open();
  const three = cluster.node(3);
  three.handshakeOverrides = {
    features: Object.keys(FEATURES).filter((name) => name !== "drain-reports"),
  };
  await restart(cluster, three);
  await cluster.coordinator();
  const informed = new Set<string>();
  cluster.deliveryPolicy = (message) => {
    if (message.leg !== "request" && message.leg !== "response") return [LATENCY_MS];
    const { request } = decodeRequest(message.request);
    const isState = message.leg === "response" && request.kind === "heartbeat";
    const isHeartbeat = message.leg === "request" && request.kind === "coordinator-heartbeat";
    if (isState && decodeHeartbeatResponse(message.payload).drain)
      informed.add(`${message.to} state`);
    if (isHeartbeat && request.heartbeat.oldestEpoch) informed.add(`${message.to} heartbeat`);
    return [LATENCY_MS];
  };
  await cluster.time.advance(1_000);
  expect([...informed].toSorted()).toEqual([
    "n1 heartbeat",
    "n1 state",
    "n2 heartbeat",
    "n2 state",
  ]);
});

test("a member that was declared dead by mistake stays disconnected when its removal completes", async () => {
  const cluster = await open({ nodes: 4 });
  const [one, four] = [cluster.node(1), cluster.node(4)];
  await cluster.run(one.change({ ...NO_PLAN, dead: [four.id] }));
  await cluster.time.runUntil(() => one.clusterConfig.layout.transfer === undefined);
  await cluster.time.advance(QUICK_MS);
  expect(one.member(four).state).toMatchObject({ kind: "unreachable" });
});

test("a node that has left deletes nothing while an operation of its own is running", async () => {
  const cluster = await open({ nodes: 4 });
  const [one, four] = [cluster.node(1), cluster.node(4)];
  const key = cluster.keyOf(four, one, cluster.node(2));
  await cluster.run(four.put(key, "v"));
  await cluster.run(one.change({ kind: "remove-member", id: four.id }));
  await cluster.time.runUntil(() => four.clusterConfig.layout.transfer?.stage === "moving");
  stall(cluster, four, "timestamp");
  const put = four.put(key, "w", { timeoutMs: 10_000 });
  await cluster.time.advance(8_000);
  expect([four.isMember, four.record(key) !== undefined]).toEqual([false, true]);
  await cluster.errorOf(put);
  await cluster.time.advance(QUICK_MS);
  expect(four.record(key)).toBeUndefined();
});

test("a coordinator-only node fails an operation that lasts from one transfer into the next rebalance", () => {
  const id = parseNodeId("n4");
  let config = changedConfig(
    clusterConfigOf(["n1", "n2", "n3"].map(parseNodeId)),
    additionOf({ id }),
  );
  const advance = (): void => {
    config = changedConfig(config, { kind: "advance", epoch: config.layout.epoch.number });
  };
  advance();
  const running = new RunningOperations({ role: "coordinator" }, () => config);
  const cohort = running.begin();
  advance();
  running.checkNotOvertaken(cohort, "unknown");
  config = changedConfig(config, { kind: "remove-member", id });
  expect(() => running.checkNotOvertaken(cohort, "unknown")).toThrow(
    expect.objectContaining({ code: "starting-or-draining", outcome: "unknown" }),
  );
});

test("a forward step of the wall clock does not shorten the wait for a silent member", async () => {
  const time = new VirtualTime({ drain: setImmediate });
  const machine = new VirtualClock(time);
  const config = clusterConfigOf(["n1", "n2"].map(parseNodeId));
  const drain = new EpochDrain(
    { id: parseNodeId("n1"), requestTimeoutMaxMs: TIMEOUT_MS },
    {
      checkInEffect: () => true,
      clock: suspendAwareClock(machine),
      clusterConfig: () => config,
      coordinators: { drainReports: [] },
      responseOf: () => undefined,
      running: { oldestEpoch: config.layout.epoch.number },
      telemetry: new RecordingTelemetry(),
    },
  );
  expect(drain.checkDrained()).toBe(false);
  machine.wallOffsetMs = 2 * TIMEOUT_MS;
  expect(drain.checkDrained()).toBe(false);
  await time.advance(TIMEOUT_MS);
  expect(drain.checkDrained()).toBe(true);
});
