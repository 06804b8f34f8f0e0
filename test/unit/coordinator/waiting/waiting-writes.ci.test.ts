// Blocking lock acquisition: a create with `wait` queues at the key's Paxos proposer until the key is
// deleted or expires. `hasLeft` reports whether the client has disconnected.

import { describe, expect, test } from "vitest";
import { PLACE_KEPT_MS } from "../../../../src/coordinator/sequencer/wait-queue.ts";
import { TURN_MS, WAITERS_MAX } from "../../../../src/core/messages/turn.ts";
import { KvError } from "../../../../src/core/errors.ts";
import type { WriteRequest } from "../../../../src/ports/operations.ts";
import { openCounters } from "../../../support/virtual/counters.ts";
import {
  failureOf,
  valueOf,
  VirtualCluster,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const FAST_GC = {
  antiEntropyKeysPerSecond: 100_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 1_000,
};
const IF_ABSENT = { condition: { ifNoneMatch: ["*"] } };
const WAITING = { ...IF_ABSENT, wait: { hasLeft: () => false }, timeoutMs: 30_000 };
/** A hand-over that involves no timer takes a few message delays. */
const HANDOVER_MS = 20;

/** Opens a cluster in which `key` is a held lock and n1 is its proposer. `granted` lists later holders. */
async function openWithHeldLock(options: VirtualClusterOptions = {}, ttlSeconds?: number) {
  const cluster = await VirtualCluster.open({ bucket: { mode: "strong" }, ...options });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const key = cluster.keyReplicatedOn(n1, n2, n3);
  const first = await cluster.run(n1.put(key, "first", { ...IF_ABSENT, ttlSeconds }));
  const granted: string[] = [];
  /** Sends a request whose value and write id are `name`. */
  const acquire = async (node: VirtualNode, name: string, request: Partial<WriteRequest> = {}) => {
    const written = await node.put(key, name, { ...WAITING, writeId: writeIdOf(name), ...request });
    granted.push(name);
    return written;
  };
  /** Queues one waiter through each node, named w0, w1 and so on. */
  const enqueue = async (nodes: readonly VirtualNode[]) => {
    const waiters = [];
    for (const [i, node] of nodes.entries()) {
      waiters.push(acquire(node, `w${i}`));
      await cluster.time.advance(5);
    }
    return { waiters };
  };
  const releaseLock = async (coordinator: VirtualNode, withinMs = HANDOVER_MS): Promise<void> => {
    await cluster.run(coordinator.delete(key));
    await cluster.time.advance(withinMs);
  };
  return { cluster, n1, n2, n3, key, first, granted, acquire, enqueue, releaseLock };
}

describe("writes that wait to acquire a key as a lock", () => {
  test("are served in arrival order with increasing fencing tokens, whichever node coordinates them", async () => {
    const { cluster, n1, n2, n3, first, granted, enqueue, releaseLock } = await openWithHeldLock();
    const coordinatorOnly = await cluster.coordinator();
    const nodes = [coordinatorOnly, n3, n1, n2, coordinatorOnly, n1];
    const { waiters } = await enqueue(nodes);
    for (const [i, node] of nodes.entries()) {
      expect(granted).toHaveLength(i);
      await releaseLock(node);
    }
    expect(granted).toEqual(["w0", "w1", "w2", "w3", "w4", "w5"]);
    const tokens = [first, ...(await Promise.all(waiters))].map((one) => one.fencingToken ?? 0);
    for (const [i, token] of tokens.entries()) expect(token).toBeGreaterThan(tokens[i - 1] ?? 0);
  });

  test("a holder that releases and reacquires the key queues behind the waiters", async () => {
    const { cluster, n1, n2, key, granted, acquire, enqueue, releaseLock } =
      await openWithHeldLock();
    await enqueue([n2]);
    await cluster.run(n1.delete(key));
    void acquire(n1, "again");
    await cluster.time.advance(HANDOVER_MS);
    await releaseLock(n2);
    expect(granted).toEqual(["w0", "again"]);
  });

  test.each([1, 100])(
    "%i waiters send no requests while waiting, and passing the lock on costs a single write",
    async (count) => {
      const { cluster, n1, n2, granted, enqueue, releaseLock } = await openWithHeldLock();
      await enqueue(Array.from({ length: count }, () => n2));
      cluster.requests.length = 0;
      await cluster.time.advance(10_000);
      expect(cluster.requests).toEqual([]);
      await releaseLock(n1, 1_000);
      expect(granted).toEqual(["w0"]);
      // Each write sends a Paxos accept to both peers. n2 first forwards the waiter's write to n1.
      const release = ["accept", "accept"];
      const kinds = cluster.requests.map(({ kind }) => kind);
      expect(kinds).toEqual([...release, "forward", "accept", "accept"]);
    },
  );

  test("the first waiter gets the lock only when the holder's renewed TTL expires", async () => {
    const { cluster, n1, n2, n3, key, granted, enqueue } = await openWithHeldLock({}, 2);
    const {
      waiters: [waiter],
    } = await enqueue([n2, n3]);
    await cluster.time.advance(1_000);
    const touch = {
      update: { kind: "touch" },
      ttlSeconds: 2,
      condition: { ifMatch: ["*"] },
    } as const;
    await cluster.run(n1.delete(key, touch));
    cluster.requests.length = 0;
    await cluster.time.advance(2_000 - HANDOVER_MS);
    expect(cluster.requests).toEqual([]);
    await cluster.time.advance(2 * HANDOVER_MS);
    expect(granted).toEqual(["w0"]);
    const { waitedMs = 0 } = (await waiter) ?? {};
    // The wait took about 3,010 ms, of which `waitedMs` reports a conservative 90%.
    expect(Math.abs(waitedMs - 0.9 * 3_010)).toBeLessThan(HANDOVER_MS);
  });

  test("the reported waiting time (waitedMs) excludes a forward step of the wall clocks", async () => {
    // `openCounters` opens a cluster with a strong bucket, in which n1 is the proposer for `key`.
    const { cluster, n1, n2, key } = await openCounters();
    await cluster.run(n1.put(key, "first"));
    const waiter = n2.put(key, "next", WAITING);
    await cluster.time.advance(1_000);
    for (const node of cluster.nodes) node.wallOffsetMs = 5_000;
    await cluster.run(n1.delete(key));
    expect((await cluster.run(waiter)).waitedMs).toBeLessThan(2_000);
  });

  test("the first waiter also gets the lock if a different Paxos proposer handles the release", async () => {
    const { cluster, n1, n2, n3, granted, enqueue, releaseLock } = await openWithHeldLock();
    await enqueue([n1]);
    cluster.cut([n3], [n1]);
    await releaseLock(n3, 100);
    expect(cluster.requests).toContainEqual(
      expect.objectContaining({ kind: "forward", to: n2.id }),
    );
    expect(granted).toEqual(["w0"]);
  });

  test("a waiter that times out keeps its queue position if it retries promptly with the same write id", async () => {
    const { cluster, n1, n2, n3, granted, acquire, enqueue, releaseLock } =
      await openWithHeldLock();
    // A position is kept for PLACE_KEPT_MS after a timeout. Both retry when "prompt" times out, which
    // is 500 ms too late for "late".
    const late = failureOf(acquire(n2, "late", { timeoutMs: 1_000 }));
    await cluster.time.advance(5);
    const prompt = failureOf(acquire(n2, "prompt", { timeoutMs: 1_500 + PLACE_KEPT_MS }));
    await cluster.time.advance(5);
    await enqueue([n1]);
    const refusal = { code: "condition-unmet", outcome: "not-applied" };
    expect(await cluster.run(Promise.all([late, prompt]))).toMatchObject([refusal, refusal]);
    void acquire(n3, "late");
    void acquire(n3, "prompt");
    await cluster.time.advance(5);
    for (let i = 0; i < 3; i++) await releaseLock(n1);
    expect(granted).toEqual(["prompt", "w0", "late"]);
  });

  test("a waiter whose client has disconnected is not granted the key, and delays nobody", async () => {
    const { cluster, n1, n2, n3, granted, acquire, enqueue, releaseLock } =
      await openWithHeldLock();
    let hasLeft = false;
    const gone = failureOf(acquire(n2, "gone", { wait: { hasLeft: () => hasLeft } }));
    await cluster.time.advance(5);
    await enqueue([n3]);
    hasLeft = true;
    await releaseLock(n1);
    expect(granted).toEqual(["w0"]);
    expect((await gone).outcome).toBe("not-applied");
  });

  test("a waiter whose access was revoked is not granted the key, and delays nobody", async () => {
    const { cluster, n1, n2, n3, granted, acquire, enqueue, releaseLock } =
      await openWithHeldLock();
    let isRevoked = false;
    const checkAccess = (): void => {
      if (isRevoked) throw new KvError("unauthenticated", "the user was removed");
    };
    const revoked = failureOf(acquire(n2, "revoked", { wait: { ...WAITING.wait, checkAccess } }));
    await cluster.time.advance(5);
    await enqueue([n3]);
    isRevoked = true;
    await releaseLock(n1);
    expect(granted).toEqual(["w0"]);
    expect(await revoked).toMatchObject({ code: "unauthenticated", outcome: "not-applied" });
  });

  test("a waiter whose coordinator has crashed delays the next waiter by 250 ms", async () => {
    const { cluster, n1, n2, n3, granted, enqueue, releaseLock } = await openWithHeldLock();
    await enqueue([n2, n3]);
    n2.kill();
    await releaseLock(n1);
    expect(granted).toEqual([]);
    // The free lock is reserved for w0 for TURN_MS (250 ms).
    await cluster.time.advance(TURN_MS);
    expect(granted).toEqual(["w1"]);
  });

  test.each(["crashes", "stops", "falls silent"])(
    "if the proposer %s, the waiters move to the next replica",
    async (fault) => {
      const { cluster, n1, n2, n3, granted, enqueue, releaseLock } = await openWithHeldLock();
      await enqueue([n2, n3, n2]);
      if (fault === "crashes") n1.kill();
      else if (fault === "stops") await cluster.run(n1.stop());
      // `silence` drops all messages to and from these nodes without closing connections.
      else cluster.silence([n1]);
      await cluster.time.advance(2_000);
      for (let i = 1; i <= 3; i++) {
        await releaseLock(n3);
        expect(granted).toHaveLength(i);
      }
    },
  );

  test("a draining node rejects its waiters immediately, and they keep their queue position on another node", async () => {
    const { cluster, n1, n2, n3, granted, acquire, enqueue, releaseLock } =
      await openWithHeldLock();
    const {
      waiters: [waiter = Promise.resolve()],
    } = await enqueue([n2, n3]);
    const startedAt = cluster.time.now();
    // A draining node ends its watches and waits, and then waits until it is idle.
    n2.endWatches();
    expect(await cluster.errorOf(waiter)).toMatchObject({
      code: "starting-or-draining",
      outcome: "not-applied",
    });
    await cluster.run(n2.idle());
    expect(cluster.time.now()).toBe(startedAt);
    void acquire(n1, "w0");
    await releaseLock(n1);
    expect(granted).toEqual(["w0"]);
  });

  test("waiters do not delay a decommission, and follow the key to its new proposer", async () => {
    const options = { requestTimeoutMaxMs: 5_000 };
    const { cluster, n1, n2, granted, enqueue, releaseLock } = await openWithHeldLock({
      nodes: 4,
      options,
    });
    await cluster.run(n2.change({ kind: "remove-member", id: n1.id }));
    // A rebalance always outlasts the longest request.
    await cluster.time.advance(4_000);
    await enqueue([n2]);
    await cluster.time.runUntil(() => n2.clusterConfig.layout.transfer === undefined);
    await cluster.time.advance(HANDOVER_MS);
    await releaseLock(n2, 100);
    expect(granted).toEqual(["w0"]);
  });

  test("long waits do not count towards operationsMax, trigger the failure detector or stall tombstone GC", async () => {
    const options = { operationsMax: 2, ...FAST_GC };
    const { cluster, n1, n2, key, enqueue } = await openWithHeldLock({ options });
    const watermark = (): number => n2.telemetry.gauge("gcWatermark") ?? 0;
    await cluster.time.runUntil(() => watermark() > 0);
    await enqueue([n2, n2, n2]);
    const before = watermark();
    // The watermark rises in steps of seconds, so a shorter period would mostly measure where the last step falls.
    for (let i = 0; i < 150; i++) {
      await cluster.time.advance(100);
      expect(n2.member(n1).state.kind).toBe("connected");
    }
    // The gauge is in seconds, and 15 s have passed.
    expect(watermark() - before).toBeGreaterThan(12);
    expect(valueOf(await cluster.run(n2.get(key)))).toBe("first");
  });

  test("a wait does not break the connection of an idle node, whose heartbeats are rare", async () => {
    // Heartbeats slow down after 1 s of inactivity. If the connection broke, the waiter would be
    // resent.
    const options = { restAfterMs: 1_000, peerSilenceMs: 300 };
    const { cluster, n3, enqueue } = await openWithHeldLock({ options });
    await enqueue([n3]);
    cluster.requests.length = 0;
    await cluster.time.advance(10_000);
    expect(cluster.requests).toEqual([]);
  });
});

describe("a retry of a write that has already acquired a lock", () => {
  test("returns the original version immediately, without waitedMs, if the lock is still held", async () => {
    const { cluster, n1, n2, n3, acquire, enqueue, releaseLock } = await openWithHeldLock();
    const {
      waiters: [applied],
    } = await enqueue([n2, n3]);
    await releaseLock(n1);
    const startedAt = cluster.time.now();
    const retried = await cluster.run(acquire(n3, "w0", { attempt: 2 }));
    expect(cluster.time.now() - startedAt).toBeLessThan(HANDOVER_MS);
    expect(retried).toMatchObject({ version: (await applied)?.version, waitedMs: undefined });
  });

  test("is rejected once that lock has expired", async () => {
    const { cluster, n1, n2, key, acquire } = await openWithHeldLock();
    await cluster.run(n1.delete(key));
    await cluster.run(acquire(n2, "lost", { ttlSeconds: 1 }));
    await cluster.time.advance(1_100);
    expect(await cluster.errorOf(acquire(n2, "lost", { ttlSeconds: 1 }))).toMatchObject({
      code: "condition-unmet",
      outcome: "unknown",
      data: { reason: "superseded" },
    });
  });
});

describe("a write that asks to wait for a lock is rejected", () => {
  test.each([
    ["without If-None-Match: *", "v", { condition: undefined }, "parameter-invalid"],
    ["with If-Match", "v", { condition: { ifMatch: ["*"] } }, "parameter-invalid"],
    ["with a large value", "v".repeat(16 * 1024 + 1), {}, "value-too-large"],
  ])("%s", async (_name, value, request, code) => {
    const { cluster, n1, key } = await openWithHeldLock();
    const error = await cluster.errorOf(n1.put(key, value, { ...WAITING, ...request }));
    expect(error).toMatchObject({ code, outcome: "not-applied" });
  });

  test.each(["lww", "siblings"] as const)(
    "in mode %s, and the error shows how to create a strong bucket",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      const error = await cluster.errorOf(cluster.node(1).put("k", "v", WAITING));
      expect(error.code).toBe("bucket-mode-unfit");
      expect(error.message).toContain("--mode strong");
    },
  );

  test(`beyond ${WAITERS_MAX} waiters on the coordinator or the proposer`, async () => {
    const { cluster, n1, n2, acquire } = await openWithHeldLock();
    for (let i = 0; i < WAITERS_MAX; i++) void acquire(n1, `w${i}`);
    for (const node of [n1, n2]) {
      const error = await cluster.errorOf(acquire(node, "excess"));
      expect(error).toMatchObject({ code: "overloaded", outcome: "not-applied" });
    }
  });
});
