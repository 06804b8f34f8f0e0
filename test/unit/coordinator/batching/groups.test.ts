// A batch sends each replica one message for all of its keys (the "-many" requests). A large value is read
// by an operation of its own.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.

import { describe, expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import type { BatchItem } from "../../../../src/ports/operations.ts";
import { LATENCY_MS, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { get, put, summaryOf } from "./support.ts";

const KEYS = Array.from({ length: 64 }, (_, i) => `k${i}`);
const PUTS = KEYS.map((key) => put(key, `v-${key}`, `w-${key}`));
const GETS = KEYS.map(get);
const WRITE_IDS = KEYS.map((key) => `w-${key}`);
const VALUES = KEYS.map((key) => `v-${key}`);

// Returns, for each item, its write id, the value read, or [error code, outcome].
async function runBatch(
  cluster: VirtualCluster,
  items: readonly BatchItem[],
  { node = cluster.node(1), timeoutMs }: { node?: VirtualNode; timeoutMs?: number } = {},
): Promise<readonly unknown[]> {
  cluster.requests.length = 0;
  return (await cluster.run(node.operations.batch({ items, timeoutMs }))).map(summaryOf);
}

/** The kinds of the requests about keys that were sent during the last batch. */
function sentKinds({ requests }: VirtualCluster): readonly string[] {
  return requests
    .map(({ kind }) => kind)
    .filter((kind) => /read|digest|timestamp|write/.test(kind));
}

/** The numbers of items that ran in a group, fell back from one, and ran individually from the start. */
function itemsByPath({ telemetry }: VirtualNode): readonly number[] {
  return ["grouped", "dropped", "single"].map((path) => telemetry.count("batchItems", path));
}

function dropWrites(cluster: VirtualCluster, to: readonly string[]): void {
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ leg, to: target, request }) =>
    leg === "request" && to.includes(target) && decodeRequest(request).request.kind === "write-many"
      ? []
      : [LATENCY_MS];
}

describe("a batch that sends many keys per replica message (N=3 R=W=2)", () => {
  test("needs 3 messages for 64 puts or deletes and 1 for 64 gets, but counts each key in the metrics", async () => {
    const cluster = await VirtualCluster.open();
    expect(await runBatch(cluster, PUTS)).toEqual(WRITE_IDS);
    expect(sentKinds(cluster)).toEqual(["timestamp-many", "write-many", "write-many"]);
    expect(cluster.divergentKeys(KEYS)).toEqual([]);
    expect(await runBatch(cluster, GETS)).toEqual(VALUES);
    expect(sentKinds(cluster)).toEqual(["digest-many"]);
    await runBatch(
      cluster,
      // A put without content is a delete.
      KEYS.map((key) => ({ ...put(key, ""), content: undefined })),
    );
    expect(sentKinds(cluster)).toEqual(["timestamp-many", "write-many", "write-many"]);
    expect(await runBatch(cluster, GETS)).toEqual(KEYS.map(() => undefined));
    const { telemetry } = cluster.node(1);
    const ops = ["write", "read", "delete"];
    expect(ops.map((op) => telemetry.count("requests", op, "lww", "ok"))).toEqual([64, 128, 64]);
    expect(telemetry.observations("requestDuration", "read", "lww")).toHaveLength(128);
    expect(telemetry.observations("valueSize", "write")).toHaveLength(64);
    expect(telemetry.gauge("inflightRequests")).toBe(0);
  });

  test("counts increments and TTL updates (touches) as writes, not as deletes", async () => {
    const cluster = await VirtualCluster.open({ bucket: { mode: "strong" } });
    const increment = { kind: "increment", delta: 1, attempt: "first" } as const;
    // Two increments, two touches, and two deletes (neither content nor an update).
    for (const update of [increment, { kind: "touch" } as const, undefined]) {
      await runBatch(
        cluster,
        ["a", "b"].map((key) => ({ ...put(key, ""), content: undefined, update })),
      );
    }
    const node = cluster.node(1);
    const ops = ["write", "delete"];
    expect(itemsByPath(node)).toEqual([6, 0, 0]);
    expect(ops.map((op) => node.telemetry.count("requests", op, "strong", "ok"))).toEqual([4, 2]);
  });

  test.each(["siblings", "strong"] as const)(
    "needs 1 message for 64 gets from a %s bucket",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      expect(await runBatch(cluster, PUTS)).toEqual(WRITE_IDS);
      await cluster.time.advance(100);
      cluster.requests.length = 0;
      const node = cluster.node(1);
      const [first] = await cluster.run(
        node.operations.batch({ items: GETS, timeoutMs: undefined }),
      );
      expect(sentKinds(cluster)).toEqual(["digest-many"]);
      expect(first).toEqual({ kind: "read", result: await cluster.run(node.get("k0")) });
    },
  );

  test("does not return an expired value from a strong bucket", async () => {
    const cluster = await VirtualCluster.open({ bucket: { mode: "strong" } });
    await runBatch(cluster, [{ ...put("k", "v"), ttlSeconds: 1 }]);
    expect(await runBatch(cluster, [get("k")])).toEqual(["v"]);
    await cluster.time.advance(1_050);
    expect(await runBatch(cluster, [get("k")])).toEqual([undefined]);
  });

  test("applies two puts of one key in order, and honours each item's own W", async () => {
    const cluster = await VirtualCluster.open();
    // The write ids "z" and "a" sort against the order of the puts.
    await runBatch(cluster, [put("k", "1", "z"), put("k", "2", "a")]);
    expect(cluster.valuesOnDisk("k")).toEqual(["2", "2", "2"]);
    cluster.cut([cluster.node(1)], [cluster.node(3)]);
    const items = [put("a", "v", "w-a"), { ...put("b", "v"), w: 3 }];
    expect(await runBatch(cluster, items)).toEqual(["w-a", ["write-unavailable", "not-applied"]]);
  });

  test("overwrites a version whose timestamp is a minute in the future", async () => {
    const cluster = await VirtualCluster.open({ wallOffsetsMs: [0, 60_000, 0] });
    await cluster.run(cluster.node(2).put("k7", "old"));
    await runBatch(cluster, PUTS);
    expect(await runBatch(cluster, GETS)).toEqual(VALUES);
  });

  test("repairs a stale key, and falls back to an individual read only for a large value", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const large = "x".repeat(20_000);
    await runBatch(cluster, [...PUTS, put("large", large)], { node: n2 });
    cluster.cut([n1], [n2, n3]);
    await cluster.run(n2.put("stale", "new"));
    cluster.heal([n1], [n2, n3]);
    await cluster.untilConnected();
    await cluster.time.advance(500);
    expect(await runBatch(cluster, [get("stale"), get("large"), ...GETS])).toEqual([
      "new",
      large,
      ...VALUES,
    ]);
    expect(itemsByPath(n1)).toEqual([65, 1, 0]);
    expect(n1.telemetry.count("requests", "read", "lww", "ok")).toBe(66);
    expect(cluster.valuesOnDisk("stale")).toEqual(["new", "new", "new"]);
  });

  test.each(["lww", "siblings", "strong"] as const)(
    "reads 64 %s keys whose replicas disagree with one more message",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      cluster.cut([n1], [n2, n3]);
      expect(await runBatch(cluster, PUTS, { node: n2 })).toEqual(WRITE_IDS);
      cluster.heal([n1], [n2, n3]);
      await cluster.untilConnected();
      await cluster.time.advance(500);
      expect(await runBatch(cluster, GETS)).toEqual(VALUES);
      expect(sentKinds(cluster).filter((kind) => kind !== "write")).toEqual([
        "digest-many",
        "read-many",
      ]);
      expect(itemsByPath(n1)).toEqual([64, 0, 0]);
    },
  );

  test("fails only the key with a corrupt record while one other replica is unresponsive", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    await cluster.run(cluster.node(1).put("bad", "v", { w: 3 }));
    cluster.node(1).corruptRecord("bad");
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([cluster.node(3)]);
    expect(await runBatch(cluster, [put("bad", "v2"), ...PUTS], { timeoutMs: 300 })).toEqual([
      ["write-unavailable", "not-applied"],
      ...WRITE_IDS,
    ]);
  });

  test("fails only the writes that do not fit in the replicas' commit queues", async () => {
    const cluster = await VirtualCluster.open({ options: { commitQueueMax: 10 } });
    const results = await runBatch(cluster, PUTS);
    expect(results.slice(0, 10)).toEqual(WRITE_IDS.slice(0, 10));
    expect(results.slice(10)).toEqual(
      KEYS.slice(10).map(() => ["write-unavailable", "not-applied"]),
    );
    expect(cluster.valuesOnDisk("k10")).toEqual([undefined, undefined, undefined]);
    expect(cluster.node(1).telemetry.count("requests", "write", "lww", "write-unavailable")).toBe(
      54,
    );
  });

  test("reports success for the writes that reached a quorum when its other writes time out", async () => {
    const options = { commitQueueMax: 10, requestTimeoutMs: 300, requestTimeoutMaxMs: 300 };
    const cluster = await VirtualCluster.open({ options });
    // n1 and n2 accept 10 writes and reject the rest, which then wait for n3 until the timeout.
    dropWrites(cluster, ["n3"]);
    const unknown = KEYS.slice(10).map(() => ["write-unknown", "unknown"]);
    expect(await runBatch(cluster, PUTS)).toEqual([...WRITE_IDS.slice(0, 10), ...unknown]);
  });

  test("needs more than two replicas for keys whose partition is being moved by a rebalance", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    const n4 = await cluster.join();
    await cluster.time.runUntil(() => n1.clusterConfig.layout.transfer?.stage === "moving");
    cluster.silence([cluster.node(3), n4]);
    const { layout, buckets } = n1.clusterConfig;
    const isMoving = (key: string): boolean =>
      [...buckets.values()].every(
        (bucket) => layout.replicaSet(partitionOfRecordKey(storageKeyOf(key)), bucket).extra > 0,
      );
    const [puts, gets] = [
      await runBatch(cluster, PUTS, { timeoutMs: 200 }),
      await runBatch(cluster, GETS, { timeoutMs: 200 }),
    ];
    // Some keys are moving, and some are not.
    expect(new Set(KEYS.map(isMoving)).size).toBe(2);
    // Only a failed item is an array.
    expect(puts.map(Array.isArray)).toEqual(KEYS.map(isMoving));
    expect(gets.map(Array.isArray)).toEqual(KEYS.map(isMoving));
    expect(itemsByPath(n1)).toEqual([128, 0, 0]);
  });

  test("fails every write with write-unknown if two replicas do not respond to the write message", async () => {
    const cluster = await VirtualCluster.open();
    dropWrites(cluster, ["n2", "n3"]);
    const results = await runBatch(cluster, PUTS, { timeoutMs: 300 });
    expect(results).toEqual(KEYS.map(() => ["write-unknown", "unknown"]));
    expect(sentKinds(cluster)).toEqual(["timestamp-many", "write-many", "write-many"]);
  });

  test("reports write-unknown, not not-applied, if it is resent after succeeding and then times out", async () => {
    const cluster = await VirtualCluster.open();
    await runBatch(cluster, PUTS);
    // The queries find the write ids. Drop the writes that confirm them.
    cluster.deliveryPolicy = ({ leg, request }) =>
      leg === "request" && decodeRequest(request).request.kind === "repair" ? [] : [LATENCY_MS];
    const results = await runBatch(cluster, PUTS, { timeoutMs: 300 });
    expect(results).toEqual(KEYS.map(() => ["write-unknown", "unknown"]));
  });

  test("creates a hint for every key if a replica misses the write message", async () => {
    const cluster = await VirtualCluster.open({ options: { antiEntropyKeysPerSecond: 20 } });
    dropWrites(cluster, ["n3"]);
    expect(await runBatch(cluster, PUTS, { timeoutMs: 100 })).toEqual(WRITE_IDS);
    await cluster.time.advance(600);
    expect(cluster.node(1).telemetry.gauge("hints", "n3")).toBe(64);
  });

  test("succeeds with more items than the node's concurrency limit (operationsMax)", async () => {
    const cluster = await VirtualCluster.open({
      bucket: { mode: "strong" },
      options: { operationsMax: 20 },
    });
    expect(await runBatch(cluster, PUTS)).toEqual(WRITE_IDS);
  });
});

describe("a batch on 7 nodes (N=3)", () => {
  const open = (): Promise<VirtualCluster> => VirtualCluster.open({ nodes: 7 });

  test("a coordinator-only node sends at most two messages per member for 64 puts, and likewise for 64 gets", async () => {
    const cluster = await open();
    const node = await cluster.coordinator();
    await cluster.run(node.put("warm-up", "v"));
    expect(await runBatch(cluster, PUTS, { node })).toEqual(WRITE_IDS);
    expect(sentKinds(cluster).length).toBeLessThanOrEqual(14);
    expect(cluster.divergentKeys(KEYS)).toEqual([]);
    expect(await runBatch(cluster, GETS, { node })).toEqual(VALUES);
    expect(sentKinds(cluster).length).toBeLessThanOrEqual(14);
    expect(itemsByPath(node)).toEqual([128, 0, 0]);
  });

  test("if a node does not respond, its keys are requested from other replicas in batches", async () => {
    const cluster = await open();
    cluster.silence([cluster.node(2)]);
    expect(await runBatch(cluster, PUTS, { timeoutMs: 100 })).toEqual(WRITE_IDS);
    // Timestamp queries to 6 peers and hedged ones to 5, then two waves of writes to 6.
    expect(sentKinds(cluster).length).toBeLessThanOrEqual(6 + 5 + 2 * 6);
    expect(await runBatch(cluster, GETS, { timeoutMs: 100 })).toEqual(VALUES);
    expect(itemsByPath(cluster.node(1))).toEqual([128, 0, 0]);
  });

  test("if a node disconnects during a read, each of its keys is read from another replica", async () => {
    const cluster = await open();
    await runBatch(cluster, PUTS);
    const reading = cluster.node(1).operations.batch({ items: GETS, timeoutMs: 20 });
    await cluster.time.advance(LATENCY_MS / 2);
    cluster.cut([cluster.node(1)], [cluster.node(2)]);
    expect((await cluster.run(reading)).map(summaryOf)).toEqual(VALUES);
    // "spareRequests" counts requests to additional replicas.
    expect(cluster.node(1).telemetry.count("spareRequests", "read")).toBeGreaterThan(0);
  });

  test("with two unresponsive nodes, only keys replicated on both fail, and those are not written", async () => {
    const cluster = await open();
    const silent = [cluster.node(2), cluster.node(3)];
    const isLost = (key: string): boolean =>
      silent.every(({ id }) => cluster.preferenceList(key).includes(id));
    cluster.silence(silent);
    expect(await runBatch(cluster, PUTS, { timeoutMs: 300 })).toEqual(
      KEYS.map((key) => (isLost(key) ? ["write-unavailable", "not-applied"] : `w-${key}`)),
    );
    const stored = KEYS.filter(isLost).flatMap((key) => cluster.valuesOnDisk(key));
    expect(new Set(stored)).toEqual(new Set([undefined]));
    expect(await runBatch(cluster, GETS, { timeoutMs: 300 })).toEqual(
      KEYS.map((key) => (isLost(key) ? ["read-timeout", "not-applied"] : `v-${key}`)),
    );
  });
});
