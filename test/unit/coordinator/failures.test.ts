// `cluster.cut` breaks connections, so nodes know of the failure at once; `cluster.silence` drops
// messages unnoticed. `cluster.keyReplicatedOn` finds a key with the given preference list.
// A write first queries a quorum for the key's newest timestamp ("learn" in metrics), then writes.
// "spareRequests" counts hedged and replacement requests. On a disk, "getMany" is a read and
// "batch" a write.

import { describe, expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../src/core/encoding/bytes.ts";
import type { Message } from "../../../src/simulation/adapters/in-process-network.ts";
import {
  failureOf,
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  writeIdOf,
} from "../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../support/virtual/virtual-node.ts";

const HEDGE_DELAY_MS = 50;
const TIMEOUT_MS = 400;

/** Drops a replica's responses once it has been sent a write request. */
function dropWriteResponses(cluster: VirtualCluster): (message: Message) => readonly number[] {
  const writing = new Set<string>();
  return ({ from, to, leg }) => {
    if (leg === "request" && cluster.requests.at(-1)?.kind === "write")
      writing.add(`${to}>${from}`);
    return leg === "response" && writing.has(`${from}>${to}`) ? [] : [LATENCY_MS];
  };
}

test("a quorum error gives the failure reason of each replica", async () => {
  const cluster = await VirtualCluster.open();
  const key = cluster.keyReplicatedOn(...cluster.nodes);
  cluster.cut([cluster.node(1)], [cluster.node(2), cluster.node(3)]);
  const read = await cluster.errorOf(cluster.node(1).get(key));
  expect(read.message).toMatch(
    /required replicas responded \(n2 cannot be reached, n3 cannot be reached\)$/,
  );
  const write = await cluster.errorOf(cluster.node(1).put(key, "v"));
  expect(write.message).toContain(
    "responded (n2 cannot be reached, n3 cannot be reached); nothing was written",
  );
});

test.each(["lww", "siblings"] as const)(
  "a write that lacks R replicas names R as the cause (%s, N=3 R=3 W=1)",
  async (mode) => {
    const cluster = await VirtualCluster.open({ bucket: { mode, r: 3, w: 1 } });
    cluster.cut([cluster.node(3)], [cluster.node(1), cluster.node(2)]);
    const error = await cluster.errorOf(cluster.node(1).put("k", "v"));
    expect(error).toMatchObject({ code: "write-unavailable", data: { needed: 3 } });
    expect(error.message).toContain("R=3, and with R + W > N a write needs R replicas even at W=1");
  },
);

test("a write that lacks W replicas requires no more, and does not blame R (N=3 R=1 W=2)", async () => {
  const cluster = await VirtualCluster.open({ bucket: { r: 1, w: 2 } });
  cluster.cut([cluster.node(1)], [cluster.node(2), cluster.node(3)]);
  const error = await cluster.errorOf(cluster.node(1).put("k", "v"));
  expect(error.message).toMatch(/^. of 2 required replicas responded \(.*\); nothing was written$/);
});

describe("one node of three down (N=3 R=W=2)", () => {
  test("a write with w=3 fails without being sent if a replica is known to be unreachable", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    cluster.cut([n3], [n1, n2]);
    cluster.requests.length = 0;
    const error = await cluster.errorOf(n1.put(key, "v", { w: 3 }));
    expect(error).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
    expect(error.message).toContain("2 of 3 required replicas are connected (not n3)");
    expect(cluster.requests.filter(({ kind }) => kind === "write")).toEqual([]);
    expect(cluster.valuesOnDisk(key)).toEqual([undefined, undefined, undefined]);
    // A retry cannot know whether the first attempt was applied.
    const again = await cluster.errorOf(n1.put(key, "v", { w: 3, attempt: 2 }));
    expect(again).toMatchObject({ code: "write-unknown", outcome: "unknown" });
  });

  test.each([1, 2, 3])(
    "no operation waits for n%i once it is known to be unreachable",
    async (down) => {
      const cluster = await VirtualCluster.open();
      const rest = cluster.nodes.filter((node) => node !== cluster.node(down));
      cluster.cut([cluster.node(down)], rest);
      for (const [i, node] of rest.entries()) {
        const startedAt = cluster.time.now();
        await cluster.run(node.put("k", `value ${i}`));
        for (const reader of rest) {
          expect(valueOf(await cluster.run(reader.get("k")))).toBe(`value ${i}`);
        }
        await cluster.run(node.delete("gone"));
        expect(cluster.time.now() - startedAt).toBeLessThan(HEDGE_DELAY_MS);
      }
    },
  );

  test("a read sends a hedged request after the 50 ms hedge delay if a replica is unresponsive", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    await cluster.run(n1.put(key, "value"));
    await cluster.time.advance(100);
    cluster.silence([n2]);
    cluster.requests.length = 0;
    const startedAt = cluster.time.now();
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("value");
    expect(cluster.requests.map(({ to, at }) => [to, at - startedAt])).toEqual([
      ["n2", 0],
      ["n3", HEDGE_DELAY_MS],
    ]);
    expect(cluster.time.now() - startedAt).toBe(HEDGE_DELAY_MS + 2 * LATENCY_MS);
    expect(n1.telemetry.count("spareRequests", "read")).toBe(1);
  });

  test("an unresponsive replica delays a write by one hedge delay, in the timestamp query phase only", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    cluster.silence([n2]);
    const startedAt = cluster.time.now();
    await cluster.run(n1.put(key, "value"));
    expect(cluster.time.now() - startedAt).toBe(HEDGE_DELAY_MS + 4 * LATENCY_MS);
    expect(cluster.valuesOnDisk(key)).toEqual(["value", undefined, "value"]);
  });

  test("reads skip an unresponsive peer once its connection has timed out", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    cluster.silence([n2]);
    await cluster.run(n1.get(key));
    await cluster.time.runUntil(() => !n1.isConnectedTo(n2));
    cluster.requests.length = 0;
    const startedAt = cluster.time.now();
    await cluster.run(n1.get(key));
    expect(cluster.requests.map(({ to }) => to)).toEqual(["n3"]);
    expect(cluster.time.now() - startedAt).toBe(2 * LATENCY_MS);
    // Only the first read was hedged.
    expect(n1.telemetry.count("spareRequests", "read")).toBe(1);
  });

  test.each(["disk error", "overload"])(
    "a read immediately tries another replica when one fails (%s)",
    async (fault) => {
      const options = fault === "overload" ? { readQueueMax: 1 } : {};
      const cluster = await VirtualCluster.open({ options });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      const key = cluster.keyReplicatedOn(n1, n2, n3);
      if (fault === "overload") {
        // One hanging read fills n2's read queue.
        n2.disk.pause = () => new Promise(() => {});
        void n2.get(cluster.keyReplicatedOn(n2, n1, n3), { r: 1 });
        await cluster.time.advance(0);
      } else {
        n2.disk.fail("getMany");
      }
      const startedAt = cluster.time.now();
      expect((await cluster.run(n1.get(key))).version).toBeUndefined();
      expect(cluster.time.now() - startedAt).toBe(4 * LATENCY_MS);
      expect(n1.telemetry.count("spareRequests", "read")).toBe(1);
      const reason = fault === "overload" ? "overloaded" : "storage-error";
      expect(n1.telemetry.count("replicaAnswers", "n2", "read", reason)).toBe(1);
    },
  );

  test("a read immediately tries another replica when the coordinator's local replica fails", async () => {
    const cluster = await VirtualCluster.open({ options: { readQueueMax: 1 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    // One hanging read fills n1's read queue.
    n1.disk.pause = () => new Promise(() => {});
    void n1.get(cluster.keyReplicatedOn(n1, n2, n3), { r: 1 });
    await cluster.time.advance(0);
    const startedAt = cluster.time.now();
    await cluster.run(n1.get(cluster.keyReplicatedOn(n3, n2, n1)));
    expect(cluster.time.now() - startedAt).toBe(2 * LATENCY_MS);
  });

  test("a replica that missed a write is repaired by the next read that includes it", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "value"));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    expect(n3.record("k")).toBeUndefined();
    expect(valueOf(await cluster.run(n3.get("k")))).toBe("value");
    await cluster.time.advance(100);
    expect(cluster.valuesOnDisk("k")).toEqual(["value", "value", "value"]);
  });
});

describe("two nodes of three down (N=3 R=W=2)", () => {
  async function openWithN1Isolated(): Promise<VirtualCluster> {
    const cluster = await VirtualCluster.open();
    cluster.cut([cluster.node(1)], [cluster.node(2), cluster.node(3)]);
    return cluster;
  }

  test("a write fails immediately with write-unavailable and never reaches a replica", async () => {
    const cluster = await openWithN1Isolated();
    const startedAt = cluster.time.now();
    const refused = {
      code: "write-unavailable",
      outcome: "not-applied",
      status: 503,
      retry: "after",
      data: expect.objectContaining({ needed: 2 }),
    };
    expect(await cluster.errorOf(cluster.node(1).put("k", "value"))).toMatchObject(refused);
    expect(await cluster.errorOf(cluster.node(1).delete("k"))).toMatchObject(refused);
    expect(cluster.time.now() - startedAt).toBeLessThan(HEDGE_DELAY_MS);
    cluster.heal([cluster.node(1)], [cluster.node(2), cluster.node(3)]);
    await cluster.time.advance(5_000);
    expect(cluster.nodes.map((node) => node.record("k"))).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });

  test("a retried write fails with write-unknown, because the first attempt may have been applied", async () => {
    const cluster = await openWithN1Isolated();
    for (const attempt of [2, 3]) {
      const writeId = writeIdOf("w-1");
      const error = await cluster.errorOf(cluster.node(1).put("k", "v", { attempt, writeId }));
      expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown", status: 504 });
      expect(error.data.writeId).toBe("w-1");
    }
  });

  test("a read fails immediately with read-unavailable", async () => {
    const cluster = await openWithN1Isolated();
    const startedAt = cluster.time.now();
    const error = await cluster.errorOf(cluster.node(1).get("k"));
    expect(error).toMatchObject({ code: "read-unavailable", status: 503 });
    expect(error.data).toMatchObject({ needed: 2 });
    expect(cluster.time.now() - startedAt).toBeLessThan(HEDGE_DELAY_MS);
  });

  test("r=1 and w=1 still succeed on the isolated node", async () => {
    const cluster = await openWithN1Isolated();
    await cluster.run(cluster.node(1).put("k", "value", { w: 1 }));
    expect(valueOf(await cluster.run(cluster.node(1).get("k", { r: 1 })))).toBe("value");
  });

  test("with R + W <= N, a w=1 write waits only one hedge delay for unresponsive peers, then succeeds", async () => {
    const cluster = await VirtualCluster.open();
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const startedAt = cluster.time.now();
    const written = await cluster.run(cluster.node(1).put("k", "value", { w: 1 }));
    expect(cluster.time.now() - startedAt).toBe(HEDGE_DELAY_MS);
    expect(written.quorum).toMatchObject({ needed: 1, acked: 1 });
  });

  test("with R=3, even a w=1 write fails, because it must first query a quorum for the key's newest timestamp", async () => {
    const cluster = await VirtualCluster.open({ bucket: { r: 3, w: 1 } });
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const write = cluster.node(1).put("k", "value", { timeoutMs: TIMEOUT_MS });
    expect((await cluster.errorOf(write)).code).toBe("write-unavailable");
  });

  test("with unresponsive peers, a read times out and a write fails as not-applied at the deadline", async () => {
    const cluster = await VirtualCluster.open();
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const startedAt = cluster.time.now();
    const timeoutMs = TIMEOUT_MS;
    const [read, write] = await cluster.run(
      Promise.all([
        failureOf(cluster.node(1).get("k", { timeoutMs })),
        failureOf(cluster.node(1).put("k", "v", { timeoutMs })),
      ]),
    );
    expect(read).toMatchObject({ code: "read-timeout", status: 504 });
    expect(write).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
    expect(cluster.time.now() - startedAt).toBe(TIMEOUT_MS);
    await cluster.time.advance(5_000);
    expect(cluster.valuesOnDisk("k")).toEqual([undefined, undefined, undefined]);
  });

  test("a read fails with only one response, even for a key that was never written", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(2).put("k", "value"));
    await cluster.time.advance(100);
    cluster.cut([cluster.node(1)], [cluster.node(2), cluster.node(3)]);
    for (const key of ["k", "never written"]) {
      expect(await cluster.errorOf(cluster.node(1).get(key))).toMatchObject({
        code: "read-unavailable",
      });
    }
  });
});

describe("a write without enough acknowledgements", () => {
  test("fails with write-unknown at the deadline if the responses are lost, although it is stored", async () => {
    const cluster = await VirtualCluster.open();
    // A delivery policy returns [delay in ms] for each message, or [] to drop it.
    cluster.deliveryPolicy = dropWriteResponses(cluster);
    const startedAt = cluster.time.now();
    const error = await cluster.errorOf(cluster.node(1).put("k", "v", { timeoutMs: TIMEOUT_MS }));
    expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown", status: 504 });
    expect(error).toMatchObject({ retry: "same-write-id" });
    expect(error.data).toMatchObject({ needed: 2, acked: 1 });
    expect(error.data.writeId).toMatch(/^[A-Za-z0-9._:-]{16,64}$/);
    expect(cluster.time.now() - startedAt).toBe(TIMEOUT_MS);
    expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", "v"]);
  });

  test("fails with write-unknown if it is marked as a client's retry and the replicas' responses are lost", async () => {
    const cluster = await VirtualCluster.open();
    cluster.deliveryPolicy = dropWriteResponses(cluster);
    const write = cluster.node(1).put("k", "v", { timeoutMs: TIMEOUT_MS, attempt: 2 });
    expect(await cluster.errorOf(write)).toMatchObject({
      code: "write-unknown",
      outcome: "unknown",
    });
  });

  test("succeeds when retried with the same write id", async () => {
    const cluster = await VirtualCluster.open();
    cluster.deliveryPolicy = dropWriteResponses(cluster);
    const writeId = writeIdOf("w-1");
    await cluster.errorOf(cluster.node(1).put("k", "v", { timeoutMs: TIMEOUT_MS, writeId }));
    cluster.deliveryPolicy = () => [LATENCY_MS];
    await cluster.run(cluster.node(2).put("k", "v", { writeId, attempt: 2 }));
    const read = await cluster.run(cluster.node(3).get("k"));
    expect(read.version?.writeId).toBe("w-1");
    expect(valueOf(read)).toBe("v");
  });

  test("fails immediately with write-unknown if connections drop in the write round, and is stored locally", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.deliveryPolicy = () => {
      if (cluster.requests.at(-1)?.kind !== "write") return [LATENCY_MS];
      cluster.time.after(0, () => cluster.cut([n1], [n2, n3]));
      return [100];
    };
    const startedAt = cluster.time.now();
    const error = await cluster.errorOf(n1.put("k", "v"));
    expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown" });
    expect(cluster.time.now() - startedAt).toBeLessThan(HEDGE_DELAY_MS);
    expect(cluster.valuesOnDisk("k")).toEqual(["v", undefined, undefined]);
  });

  test("fails as not-applied if two replicas become unreachable during the timestamp query", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4 });
    const nonReplica = cluster.node(4);
    const replicas = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(cluster.node(1), cluster.node(2), cluster.node(3));
    cluster.deliveryPolicy = ({ from }) => [from === cluster.node(2).id ? 3 : LATENCY_MS];
    const failure = failureOf(nonReplica.put(key, "v"));
    await cluster.time.runUntil(() => timestampResponses(nonReplica) === 1);
    cluster.cut([nonReplica], [cluster.node(1), cluster.node(3)]);
    const error = await cluster.run(failure);
    expect(error).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
    expect(cluster.requests.map(({ kind }) => kind)).toEqual(["timestamp", "timestamp"]);
    cluster.heal([nonReplica], replicas);
    await cluster.time.advance(5_000);
    expect(cluster.valuesOnDisk(key)).toEqual([undefined, undefined, undefined, undefined]);
  });

  test("fails as not-applied if all replicas reject it because their commit queues are full", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4, options: { commitQueueMax: 1 } });
    const [n1, n2, n3, n4] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)];
    // On each replica, one write hangs in the disk and a second fills the queue.
    const first = cluster.keyReplicatedOn(n1, n2, n3);
    const second = cluster.keyReplicatedOn(n1, n3, n2);
    const third = cluster.keyReplicatedOn(n2, n1, n3);
    await cluster.run(n4.put(cluster.keyReplicatedOn(n4, n1, n2), "warm-up"));
    await cluster.time.advance(100);
    for (const { disk } of [n1, n2, n3]) {
      disk.pause = (work) => (work === "batch" ? new Promise(() => {}) : Promise.resolve());
    }
    const timeoutMs = TIMEOUT_MS;
    const stuck: Promise<unknown>[] = [];
    for (const key of [first, second]) {
      stuck.push(failureOf(n4.put(key, "stuck", { timeoutMs })));
      await cluster.time.advance(20);
    }
    const error = await cluster.errorOf(n4.put(third, "v", { timeoutMs }));
    expect(error).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
    expect(n1.telemetry.count("refused", "commitQueueMax")).toBe(1);
    for (const waiting of stuck) {
      expect(await cluster.run(waiting)).toMatchObject({ code: "write-unknown" });
    }
    expect(cluster.valuesOnDisk(third)).toEqual([undefined, undefined, undefined, undefined]);
  });
});

describe("corrupt records", () => {
  test("a replica with a corrupt record does not count towards the read quorum", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(n1.put("k", "value"));
    await cluster.time.advance(100);
    cluster.cut([n3], [n1, n2]);
    corruptRecord(cluster, 2, "k");
    expect(await cluster.errorOf(n2.get("k"))).toMatchObject({ code: "read-unavailable" });
    expect(n2.telemetry.count("damagedRecords", "checksum")).toBe(1);
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    expect(valueOf(await cluster.run(n2.get("k")))).toBe("value");
  });

  test("a replica that overwrites a corrupt record counts towards the write quorum (N=3 W=3)", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    const [n1] = [cluster.node(1)];
    await cluster.run(n1.put("k", "value"));
    await cluster.time.advance(100);
    corruptRecord(cluster, 2, "k");
    expect((await cluster.run(n1.put("k", "newer", { w: 3 }))).quorum.acked).toBe(3);
    await cluster.time.advance(32_000);
    expect(cluster.valuesOnDisk("k")).toEqual(["newer", "newer", "newer"]);
  });
});

/** The number of successful responses to this coordinator's timestamp queries. */
function timestampResponses({ telemetry }: VirtualCluster["nodes"][number]): number {
  const peers = ["n1", "n2", "n3", "n4"];
  return peers.reduce((sum, id) => sum + telemetry.count("replicaAnswers", id, "learn", "ok"), 0);
}

/** Flips one bit of the node's stored record. */
function corruptRecord(cluster: VirtualCluster, number: number, key: string): void {
  const { disk } = cluster.node(number);
  const bytes = Uint8Array.from(disk.get(storageKeyOf(key)) ?? EMPTY_BYTES);
  bytes[20] = (bytes[20] ?? 0) ^ 1;
  disk.overwrite(storageKeyOf(key), bytes);
}
