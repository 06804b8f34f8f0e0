import { describe, expect, onTestFinished, test, vi } from "vitest";
import { WritePause } from "../../../../src/coordinator/sequencer/write-pause.ts";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import type { BatchResult } from "../../../../src/ports/operations.ts";
import { failureOf, VirtualCluster, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";
import { get, put, summaryOf } from "./support.ts";

describe("a batch (N=3 R=W=2)", () => {
  test("returns one result per item, in order, for 200 puts and 200 gets", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const names = Array.from({ length: 200 }, (_, i) => `k${i}`);
    // `put(key, value, writeId)` builds a batch item. `summaryOf` reduces a result to the write id,
    // the value read, or [error code, outcome].
    const items = names.map((name) => put(name, `value of ${name}`, `w-${name}`));
    const puts = await cluster.run(n1.operations.batch({ items, timeoutMs: undefined }));
    expect(puts.map(summaryOf)).toEqual(names.map((name) => `w-${name}`));
    const gets = names.map(get);
    const read = await cluster.run(n2.operations.batch({ items: gets, timeoutMs: undefined }));
    expect(read.map(summaryOf)).toEqual(names.map((name) => `value of ${name}`));
    expect(n1.telemetry.count("requests", "write", "lww", "ok")).toBe(200);
  });

  test("completes the other items when some fail", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    await cluster.run(node.put("k", "v"));
    await cluster.run(node.put("once", "first", { writeId: writeIdOf("w-1") }));
    const items = [
      get("k"),
      put("once", "other", "w-1"),
      { ...put("k2", "v"), w: 4 },
      put("k3", "v", "w-3"),
      get("nothing"),
    ];
    const results = await cluster.run(node.operations.batch({ items, timeoutMs: undefined }));
    expect(results.map(summaryOf)).toEqual([
      "v",
      ["write-id-reused", "not-applied"],
      ["parameter-invalid", "not-applied"],
      "w-3",
      undefined,
    ]);
  });

  test("reports a bug in one item as `internal`, and counts it for the alert", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    const broken = { ...put("k", "v"), writeId: Symbol("no text") as never, requestId: "r-7" };
    const items = [broken, get("other")];
    const results = await cluster.run(node.operations.batch({ items, timeoutMs: undefined }));
    expect(results.map(summaryOf)).toEqual([["internal", "unknown"], undefined]);
    expect(node.telemetry.count("problems", "internal")).toBe(1);
    expect(node.telemetry.lines.find(({ message }) => message === "bug")?.fields).toMatchObject({
      requestId: "r-7",
    });
  });

  test.each([1, 8])(
    "counts a sequencer's `internal` error for each of %i items",
    async (length) => {
      const cluster = await VirtualCluster.open({ bucket: { mode: "strong" } });
      const node = cluster.node(1);
      const items = Array.from({ length }, (_, i) => ({ ...put(`k${i}`, "v"), requestId: "r-7" }));
      // Every sequencer calls this before it runs a write.
      const hold = vi.spyOn(WritePause.prototype, "hold").mockImplementation(() => {
        throw new Error("a bug");
      });
      onTestFinished(() => hold.mockRestore());
      const results = await cluster.run(node.operations.batch({ items, timeoutMs: undefined }));
      expect(results.map(summaryOf)).toEqual(items.map(() => ["internal", "unknown"]));
      expect(node.telemetry.count("problems", "internal")).toBe(length);
      const logged = node.telemetry.lines.filter(({ message }) => message === "bug");
      expect(logged.at(-1)?.fields).toMatchObject({ requestId: "r-7" });
    },
  );

  test("is idempotent when resent with the same write ids", async () => {
    const cluster = await VirtualCluster.open();
    const batch = { items: [put("a", "v", "w-a"), put("b", "v", "w-b")], timeoutMs: undefined };
    const first = await cluster.run(cluster.node(1).operations.batch(batch));
    const again = await cluster.run(cluster.node(2).operations.batch(batch));
    const timestamps = (results: readonly BatchResult[]): unknown[] =>
      results.map((it) => it.kind === "write" && it.result.version.timestamp);
    expect(timestamps(again)).toEqual(timestamps(first));
  });

  test("fails all 100 items as not-applied at the deadline when two replicas are unresponsive", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    await cluster.run(node.put("warm-up", "v"));
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const items = Array.from({ length: 100 }, (_, i) =>
      i % 2 === 0 ? get("k") : put(`k${i}`, "v"),
    );
    const startedAt = cluster.time.now();
    const results = await cluster.run(node.operations.batch({ items, timeoutMs: 300 }));
    expect(cluster.time.now() - startedAt).toBeLessThanOrEqual(310);
    expect(results).toHaveLength(100);
    for (const [i, result] of results.entries()) {
      expect(summaryOf(result)).toEqual([
        i % 2 === 0 ? "read-timeout" : "write-unavailable",
        "not-applied",
      ]);
    }
  });

  test("stops reading after 8 MiB and fails the remaining items with batch-too-large", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    const value = new Uint8Array(1024 * 1024);
    await cluster.run(node.operations.batch({ items: [put("big", value)], timeoutMs: undefined }));
    const items = Array.from({ length: 60 }, () => get("big"));
    const results = await cluster.run(node.operations.batch({ items, timeoutMs: undefined }));
    const read = results.filter(({ kind }) => kind === "read").length;
    expect(read).toBeGreaterThanOrEqual(8);
    // Reads that are already in flight at the limit still complete.
    expect(read).toBeLessThanOrEqual(8 + 16);
    expect(results.slice(-10).map(summaryOf)).toEqual(
      Array.from({ length: 10 }, () => ["batch-too-large", "not-applied"]),
    );
  });

  test("is queued once batches use half of the node's concurrency limit, and rejected if it times out there", async () => {
    const cluster = await VirtualCluster.open({ options: { operationsMax: 64 } });
    const node = cluster.node(1);
    const batch = (timeoutMs?: number) => node.operations.batch({ items: [get("k")], timeoutMs });
    const inFlight = Array.from({ length: 32 }, () => batch());
    const waiting = Array.from({ length: 32 }, () => batch(500));
    expect(await cluster.run(Promise.all([...inFlight, ...waiting]))).toHaveLength(64);
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const stuck = Array.from({ length: 32 }, () => batch());
    const error = await cluster.errorOf(batch(100));
    expect([error.code, error.status, error.outcome]).toEqual(["overloaded", 429, "not-applied"]);
    expect(node.telemetry.count("refused", "batchesMax")).toBe(1);
    await cluster.run(Promise.all(stuck));
  });

  test.each([0, 5_000])(
    "waits 30 s in all behind three full budgets, after %i ms in earlier queues",
    async (queuedMs) => {
      const cluster = await VirtualCluster.open({ options: { operationsMax: 128 } });
      const { time } = cluster;
      const node = cluster.node(1);
      // Heartbeats still pass, so operations hang until their timeouts.
      cluster.deliveryPolicy = ({ leg, request }) =>
        leg === "request" &&
        /^(read|digest|timestamp|write)/.test(decodeRequest(request).request.kind)
          ? []
          : [1];
      const named = (prefix: string, length: number) =>
        Array.from({ length }, (_, at) => `${prefix}${at}`);
      const large = (key: string) => put(key, new Uint8Array(2 ** 20));
      const startedAt = time.now();
      // These fill the budget of responses for 20 s, and with the next that of items for 10 s.
      const blockers: Promise<unknown>[] = named("r", 4).map((prefix) =>
        node.operations.batch({ items: named(prefix, 8).map(get), timeoutMs: 20_000 }),
      );
      const small = named("s", 32).map((key) => put(key, "v"));
      blockers.push(node.operations.batch({ items: small, timeoutMs: 10_000 }));
      const items = [...named("k", 8).map(get), large("k")];
      const refusal = failureOf(node.operations.batch({ items, timeoutMs: undefined, queuedMs }));
      await time.advance(15_000);
      expect(node.telemetry.gauge("queuedRequests")).toBe(1);
      for (const key of ["a", "b"])
        blockers.push(failureOf(node.put(key, "x".repeat(2 ** 20), { timeoutMs: 30_000 })));

      const patience = { withinMs: 60_000 };
      expect(await time.settled(refusal, patience)).toMatchObject({ code: "overloaded" });
      expect(time.now() - startedAt).toBe(30_000 - queuedMs);
      expect(node.telemetry.count("refused", "writeRoomBytesMax")).toBe(1);
      await time.settled(Promise.all(blockers), patience);
    },
  );

  test("is rejected as overloaded if it times out waiting for the write byte budget", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    cluster.silence([cluster.node(2), cluster.node(3)]);
    // The first batch of 2 MiB hangs, and fills the initial budget for writes in flight.
    const items = ["a", "b"].map((key) => put(key, new Uint8Array(2 ** 20)));
    const stuck = node.operations.batch({ items, timeoutMs: undefined });
    const error = await cluster.errorOf(node.operations.batch({ items, timeoutMs: 100 }));
    expect([error.code, error.outcome]).toEqual(["overloaded", "not-applied"]);
    await cluster.errorOf(node.put("c", "x".repeat(2 ** 20), { timeoutMs: 100 }));
    // The error budget counts both items, and the single write.
    expect(node.telemetry.count("requests", "write", "lww", "overloaded")).toBe(3);
    await cluster.run(stuck);
  });

  test("does not time out while queued: 12 concurrent batches of 4 MiB all succeed on slow disks", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    for (const { clock, disk } of cluster.nodes) {
      disk.pause = (work) => (work === "sync" ? sleep(clock, 250) : Promise.resolve());
    }
    const batches = Array.from({ length: 12 }, (_, i) => {
      const items = Array.from({ length: 4 }, (_, j) => put(`k${i}-${j}`, new Uint8Array(2 ** 20)));
      return node.operations.batch({ items, timeoutMs: undefined });
    });
    const results = (await cluster.run(Promise.all(batches))).flat();
    expect(results.filter(({ kind }) => kind !== "write")).toEqual([]);
  });
});
