// The commit queue merges incoming writes with the stored records and commits them in batches.
// `writeOf(key, value, timestampMs)` builds a write; an undefined value is a delete.

import fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { compareBytes, hex, utf8 } from "../../../../src/core/encoding/bytes.ts";
import {
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
} from "../../../../src/core/record-key.ts";
import { decodeRecord } from "../../../../src/core/version/record.ts";
import { fullRecordBytes } from "../../../support/virtual/full-bytes.ts";
import { decodeMeta, metaKey } from "../../../../src/node/store/meta.ts";
import { addressOf, APPLIED, refused, ReplicaBench, unknown, writeOf } from "../support.ts";
import type { Write } from "../support.ts";

/** Size thresholds for key-value separation. */
const [ALL_SEPARATED, ALL_INLINE] = [1, Infinity];

const keys = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `key-${i}`);

/** A resync page of one partition, with more keys than one lookup batch. */
function copiedPage(value: string) {
  const entries = keys(40_000)
    .map((name) => ({ name, key: addressOf(name) }))
    .filter(({ key }) => partitionOfRecordKey(key) === 7)
    .toSorted((a, b) => compareBytes(a.key, b.key))
    .map(({ name, key }) => ({ name, key, record: writeOf(name, value).record }));
  return { entries, after: recordKeyPrefix(7) };
}

describe("group commit", () => {
  test("100 writes in one tick share one getMany, one batch and one fsync", async () => {
    const bench = await ReplicaBench.open();
    const responses = keys(100).map((key) => bench.write(writeOf(key, key)));
    expect(responses.flat()).toEqual([]);
    await bench.settle();
    expect(responses).toEqual(keys(100).map(() => APPLIED));
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
    expect(bench.telemetry.observations("commitBatch")).toEqual([100]);
    for (const key of keys(100)) expect(bench.stored(key)).toBe(key);
  });

  test("a partition is marked as being written while its batch is in flight", async () => {
    const bench = await ReplicaBench.open();
    const { cache, commits, storage } = bench.store;
    const partitions = [partitionOfRecordKey(addressOf("a")), 7];
    const marks = () => partitions.map((partition) => cache.isBeingWritten(partition));
    const seen: boolean[][] = [];
    const batch = storage.batch.bind(storage);
    vi.spyOn(storage, "batch").mockImplementation(async (...args) => {
      await batch(...args);
      seen.push(marks());
    });
    bench.write(writeOf("a", "v"));
    await bench.settle();
    await bench.time.settled(commits.copy(copiedPage("v")));
    expect([...seen, marks()]).toEqual([
      [true, false],
      [false, true],
      [false, false],
    ]);
  });

  test("1,000 simultaneous writes read the existing records 128 keys at a time", async () => {
    const bench = await ReplicaBench.open();
    const responses = keys(1_000).map((key) => bench.write(writeOf(key, undefined)));
    await bench.settle();
    expect(responses).toEqual(keys(1_000).map(() => APPLIED));
    expect(bench.calls()).toEqual({ getMany: 8, batch: 1, sync: 1 });
  });

  test("copying a page into an empty range takes one read and one batch", async () => {
    const bench = await ReplicaBench.open();
    const { entries, after } = copiedPage("v");
    expect(await bench.time.settled(bench.store.commits.copy({ entries, after }))).toEqual([]);
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
    for (const { name } of entries) expect(bench.stored(name)).toBe("v");
  });

  test("a copy skips and returns the entries whose keys exist, or all entries if they are unsorted", async () => {
    const bench = await ReplicaBench.open();
    const { entries, after } = copiedPage("copied");
    const [first] = entries;
    if (first === undefined) throw new Error("there are some");
    const backwards = { entries: entries.toReversed(), after };
    expect(await bench.time.settled(bench.store.commits.copy(backwards))).toEqual(
      backwards.entries,
    );
    bench.write(writeOf(first.name, "written"));
    await bench.settle();
    expect(await bench.time.settled(bench.store.commits.copy({ entries, after }))).toEqual([first]);
    expect(entries.map(({ name }) => bench.stored(name))).toEqual(
      entries.map(({ name }) => (name === first.name ? "written" : "copied")),
    );
  });

  test("a single write commits without a batching delay", async () => {
    const bench = await ReplicaBench.open();
    const responses = bench.write(writeOf("k", "v"));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(bench.time.now()).toBe(0);
  });

  test("writes that arrive while a batch is in flight form the next batch", async () => {
    const bench = await ReplicaBench.open();
    const release = bench.hold("sync");
    const first = bench.write(writeOf("first", "1"));
    await bench.settle();
    const later: unknown[][] = [];
    for (const key of keys(30)) {
      later.push(bench.write(writeOf(key, key)));
      await bench.settle();
    }
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
    expect([first, ...later].flat()).toEqual([]);
    release();
    await bench.settle();
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
    expect([first, ...later]).toEqual(Array.from({ length: 31 }, () => APPLIED));
    expect(bench.telemetry.observations("commitBatch")).toEqual([1, 30]);
  });

  test("a commit of 500 ms or more logs a timing breakdown; one of 499 ms logs nothing", async () => {
    for (const [ms, logLines] of [
      [499, 0],
      [500, 1],
    ] as const) {
      const bench = await ReplicaBench.open();
      const release = bench.hold("sync");
      bench.write(writeOf("k", "v"));
      await bench.time.advance(ms);
      release();
      await bench.settle();
      expect(bench.telemetry.lines).toHaveLength(logLines);
    }
    const bench = await ReplicaBench.open();
    const releaseRead = bench.hold("getMany");
    bench.write(writeOf("first", "1"));
    await bench.time.advance(100);
    releaseRead();
    const releaseSync = bench.hold("sync");
    await bench.time.advance(50);
    for (const key of ["second", "third"]) bench.write(writeOf(key, "2"));
    await bench.time.advance(600);
    releaseSync();
    await bench.settle();
    expect(bench.telemetry.lines).toEqual([
      {
        level: "info",
        message: "a commit was slow",
        fields: { queueMs: 0, readMs: 100, fsyncMs: 650, writes: 1, suppressed: 0 },
      },
      {
        level: "info",
        message: "a commit was slow",
        fields: { queueMs: 600, readMs: 0, fsyncMs: 0, writes: 2, suppressed: 0 },
      },
    ]);
    expect(bench.telemetry.observations("commitWait")).toEqual([0, 0.6]);
  });

  test("slow-commit log lines beyond a burst of 5 are suppressed and counted", async () => {
    const bench = await ReplicaBench.open({ commitBatchBytesMax: 1 });
    const release = bench.hold("sync");
    for (const key of keys(9)) bench.write(writeOf(key, "v"));
    await bench.time.advance(500);
    release();
    await bench.settle();
    expect(bench.telemetry.lines).toHaveLength(5);
    expect(bench.telemetry.count("refused", "commitLinesMax")).toBe(4);
  });

  test("no write is acknowledged before its batch is synced", async () => {
    for (const work of ["batch", "sync"] as const) {
      const bench = await ReplicaBench.open();
      const release = bench.hold(work);
      const responses = bench.write(writeOf("k", "v"));
      await bench.time.advance(10_000);
      expect(responses).toEqual([]);
      release();
      await bench.settle();
      expect(responses).toEqual(APPLIED);
    }
  });

  test("one sync write makes the whole batch synced; async ones alone cost no fsync", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("a", "1"), { durability: "async" });
    bench.write(writeOf("b", "1"), { durability: "async" });
    await bench.settle();
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 0 });
    bench.write(writeOf("c", "1"), { durability: "async" });
    bench.write(writeOf("d", "1"), { durability: "sync" });
    await bench.settle();
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
    const { telemetry } = bench;
    expect(telemetry.observations("commitDuration", "async")).toHaveLength(1);
    expect(telemetry.observations("commitDuration", "sync")).toHaveLength(1);
  });

  test("a batch takes at most commitBatchBytesMax of records, and at least one", async () => {
    const size = writeOf("k", "x".repeat(1_000)).record.bytes.byteLength;
    const bench = await ReplicaBench.open({ commitBatchBytesMax: 3 * size });
    const responses = keys(7).map((key) => bench.write(writeOf(key, "x".repeat(1_000))));
    const large = bench.write(writeOf("large", "x".repeat(10_000)));
    await bench.settle();
    expect(bench.telemetry.observations("commitBatch")).toEqual([3, 3, 1, 1]);
    expect([...responses, large]).toEqual(Array.from({ length: 8 }, () => APPLIED));
  });

  test("a node metadata entry joins a batch of async writes and makes it synced", async () => {
    const bench = await ReplicaBench.open();
    const responses = bench.write(writeOf("k", "v"), { durability: "async" });
    const put = bench.put({ key: utf8("mine"), value: utf8("entry") });
    await bench.time.settled(put);
    expect(responses).toEqual(APPLIED);
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
    bench.disk.losePower();
    await bench.disk.open();
    expect(hex(bench.disk.get(utf8("mine")) ?? utf8(""))).toBe(hex(utf8("entry")));
    expect(bench.stored("k")).toBe("v");
  });

  test("a batch with only node metadata is left out of the batch size metric", async () => {
    const bench = await ReplicaBench.open();
    const put = bench.put({ key: utf8("mine"), value: utf8("entry") });
    await bench.settle();
    await put;
    expect(bench.calls()).toMatchObject({ batch: 1, sync: 1 });
    expect(bench.telemetry.observations("commitBatch")).toEqual([]);
  });
});

describe("merge", () => {
  test("of several writes of one key in a batch the newest is stored; all are acknowledged", async () => {
    const bench = await ReplicaBench.open();
    const responses = [3, 1, 5, 2, 4].map((at) => bench.write(writeOf("k", `value ${at}`, at)));
    await bench.settle();
    expect(responses).toEqual([APPLIED, APPLIED, APPLIED, APPLIED, APPLIED]);
    expect(bench.stored("k")).toBe("value 5");
    expect(bench.calls()).toEqual({ getMany: 1, batch: 1, sync: 1 });
  });

  test("an older write is acknowledged and recorded once, but does not replace a newer value", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("k", "newer", 2));
    await bench.settle();
    bench.calls();
    const older = writeOf("k", "older", 1);
    for (const batch of [1, 0]) {
      const responses = bench.write(older);
      await bench.settle();
      expect(responses).toEqual(APPLIED);
      expect(bench.stored("k")).toBe("newer");
      expect(bench.calls()).toEqual({ getMany: 1, batch, sync: batch });
    }
  });

  test("a duplicate write is acknowledged without a disk write", async () => {
    const bench = await ReplicaBench.open();
    const write = writeOf("k", "v");
    bench.write(write);
    await bench.settle();
    bench.calls();
    const responses = bench.write(write);
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(bench.calls().batch).toBe(0);
  });

  test("a tombstone beats a value with the same timestamp, in either order", async () => {
    const [value, tombstone] = [writeOf("k", "v", 1, "a"), writeOf("k", undefined, 1, "b")];
    for (const order of [
      [value, tombstone],
      [tombstone, value],
    ]) {
      const bench = await ReplicaBench.open();
      for (const write of order) {
        bench.write(write);
        await bench.settle();
      }
      const stored = bench.disk.get(addressOf("k")) ?? Uint8Array.of();
      const record = decodeRecord(addressOf("k"), stored);
      expect(record).toMatchObject({ version: { content: undefined, writeId: "b" } });
    }
  });

  test("the stored bytes do not depend on write order, batching, caching or key-value separation", async () => {
    const write = fc.record({
      key: fc.constantFrom("a", "b"),
      value: fc.option(fc.constantFrom("x", "y"), { nil: undefined }),
      at: fc.integer({ min: 1, max: 3 }),
      id: fc.constantFrom("w1", "w2"),
    });
    await fc.assert(
      fc.asyncProperty(
        fc.array(write, { minLength: 1, maxLength: 12 }),
        fc.infiniteStream(fc.nat(3)),
        fc.constantFrom(0, 1_000_000),
        async (input, choices, recordCacheBytes) => {
          const writes = input.map(({ key, value, at, id }) => writeOf(key, value, at, id));
          const store = async (
            order: readonly Write[],
            apartBytesMin: number,
          ): Promise<readonly string[]> => {
            const bench = await ReplicaBench.open({ recordCacheBytes, apartBytesMin });
            const responses: unknown[][] = [];
            for (const each of order) {
              responses.push(
                bench.write(each, { durability: choices.next().value ? "sync" : "async" }),
              );
              if (choices.next().value === 0) await bench.settle();
            }
            await bench.settle();
            expect(responses).toEqual(order.map(() => APPLIED));
            const keys = bench.disk.entries().flatMap(([key]) => parseRecordKey(key) ?? []);
            return keys.map((key) => `${hex(key)}=${hex(fullRecordBytes(bench.disk, key) ?? key)}`);
          };
          const inOrder = await store(writes, ALL_INLINE);
          expect(await store(writes.toReversed(), ALL_INLINE)).toEqual(inOrder);
          expect(await store(writes.toReversed(), ALL_SEPARATED)).toEqual(inOrder);
        },
      ),
      { numRuns: 80 },
    );
  });
});

describe("deadlines and queue limits", () => {
  test("a write whose deadline passes in the queue is rejected and not stored", async () => {
    const bench = await ReplicaBench.open();
    const release = bench.hold("batch");
    bench.write(writeOf("first", "1"));
    await bench.settle();
    const late = bench.write(writeOf("late", "v"), { withinMs: 100 });
    const onTime = bench.write(writeOf("on time", "v"), { withinMs: 101 });
    await bench.time.advance(101);
    release();
    await bench.settle();
    expect(late).toEqual(refused("expired"));
    expect(onTime).toEqual(APPLIED);
    expect(bench.stored("late")).toBeUndefined();
    expect(bench.stored("on time")).toBe("v");
  });

  test("small writes overtake large ones, but each commit includes a large one", async () => {
    const bench = await ReplicaBench.open({ commitBatchBytesMax: 200_000 });
    const tenMs = (): Promise<void> => new Promise((done) => bench.time.after(10, done));
    bench.disk.pause = (work) => (work === "batch" ? tenMs() : Promise.resolve());
    const first = bench.write(writeOf("at the disk", "v"));
    await bench.settle();
    const large = keys(3).map((key) => bench.write(writeOf(key, "v".repeat(150_000))));
    const small = bench.write(writeOf("small", "v"));
    const stored: string[] = [];
    for (let commit = 1; commit <= 4; commit++) {
      await bench.time.advance(10);
      stored.push([first, small, ...large].map(({ length }) => length).join(""));
    }
    // One string per commit, with a 1 for each acknowledged write: first, small, then the 3 large.
    expect(stored).toEqual(["10000", "11100", "11110", "11111"]);
  });

  test("with commitQueueMax=3, a fourth queued write is rejected and counted; in-flight writes take no slot", async () => {
    const bench = await ReplicaBench.open({ commitQueueMax: 3 });
    const release = bench.hold("batch");
    const inFlight = bench.write(writeOf("at the disk", "v"));
    await bench.settle();
    const waiting = keys(3).map((key) => bench.write(writeOf(key, key)));
    const excess = [bench.write(writeOf("x", "v")), bench.write(writeOf("y", "v"))];
    expect(excess).toEqual([refused("overloaded"), refused("overloaded")]);
    expect(bench.telemetry.count("refused", "commitQueueMax")).toBe(2);
    release();
    await bench.settle();
    expect([inFlight, ...waiting]).toEqual([APPLIED, APPLIED, APPLIED, APPLIED]);
    const again = bench.write(writeOf("x", "v"));
    await bench.settle();
    expect(again).toEqual(APPLIED);
  });

  test("commitQueueBytesMax limits the queued bytes, but an empty queue admits an oversized write", async () => {
    const size = writeOf("a", "v").record.bytes.length;
    const bench = await ReplicaBench.open({ commitQueueBytesMax: 3 * size });
    const large = "v".repeat(4 * size);
    // Two rounds: a write frees its bytes when it leaves the queue, whether stored or expired.
    for (const withinMs of [100, 1_000]) {
      const release = bench.hold("batch");
      const inFlight = bench.write(writeOf("d", large));
      await bench.settle();
      const waiting = keys(3).map((key) => bench.write(writeOf(key, "v"), { withinMs }));
      expect(bench.write(writeOf("x", "v"))).toEqual(refused("overloaded"));
      await bench.time.advance(101);
      release();
      await bench.settle();
      const outcome = withinMs === 100 ? refused("expired") : APPLIED;
      expect([inFlight, ...waiting]).toEqual([APPLIED, outcome, outcome, outcome]);
    }
    expect(bench.telemetry.count("refused", "commitQueueBytesMax")).toBe(2);
  });
});

describe("storage failures", () => {
  test.each(["io", "corruption"] as const)(
    "a failed batch (%s) is reported once; its writes end as unknown and all later ones are rejected",
    async (kind) => {
      const bench = await ReplicaBench.open();
      const release = bench.hold("batch");
      bench.disk.fail("batch", { kind });
      const inFlight = [bench.write(writeOf("a", "1")), bench.write(writeOf("b", "1"))];
      await bench.settle();
      const put = bench.put({ key: utf8("mine"), value: utf8("entry") }).catch(String);
      const waiting = bench.write(writeOf("c", "1"));
      release();
      await bench.settle();
      const later = bench.write(writeOf("d", "1"));
      expect(inFlight).toEqual([unknown("storage-error"), unknown("storage-error")]);
      expect([waiting, later]).toEqual([refused("stopping"), refused("stopping")]);
      expect(bench.storageErrors).toMatchObject([{ kind }]);
      expect(await put).toContain("injected");
      await expect(bench.put({ key: utf8("more"), value: utf8("x") })).rejects.toThrow("failed");
      const batches = bench.disk.calls.batch;
      await bench.time.advance(10_000);
      expect(bench.disk.calls.batch).toBe(batches);
      expect(["c", "d"].map((key) => bench.stored(key))).toEqual([undefined, undefined]);
      expect(bench.recoveries).toBe(0);
    },
  );

  test("a failure to read the existing record fails only the writes of that key", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("b", "old"));
    await bench.settle();
    // The read of both keys fails, then the retry of "a". The retry of "b" succeeds.
    bench.disk.fail("getMany", { times: 2 });
    const responses = [bench.write(writeOf("a", "1")), bench.write(writeOf("b", "new", 2))];
    await bench.settle();
    expect(responses).toEqual([unknown("storage-error"), APPLIED]);
    expect([bench.stored("a"), bench.stored("b")]).toEqual([undefined, "new"]);
    expect(bench.storageErrors).toEqual([]);
    const again = bench.write(writeOf("a", "1"));
    await bench.settle();
    expect(again).toEqual(APPLIED);
  });

  test("a write whose read fails gets exactly one response, even if the batch then fails too", async () => {
    const bench = await ReplicaBench.open();
    bench.disk.fail("getMany", { times: 2 });
    bench.disk.fail("batch");
    const responses = [bench.write(writeOf("a", "1")), bench.write(writeOf("b", "2"))];
    await bench.settle();
    expect(responses).toEqual([unknown("storage-error"), unknown("storage-error")]);
    expect(bench.storageErrors).toHaveLength(1);
  });

  test("a write reported as unknown can be present after a restart", async () => {
    const bench = await ReplicaBench.open();
    bench.disk.fail("batch", { applied: true });
    const responses = bench.write(writeOf("k", "v"));
    await bench.settle();
    expect(responses).toEqual(unknown("storage-error"));
    bench.disk.kill();
    await bench.disk.open();
    expect(bench.stored("k")).toBe("v");
  });

  test("close returns whether every batch succeeded", async () => {
    const healthy = await ReplicaBench.open();
    healthy.write(writeOf("k", "v"));
    expect(await healthy.time.settled(healthy.close())).toBe(true);
    const broken = await ReplicaBench.open();
    broken.disk.fail("batch");
    broken.write(writeOf("k", "v"));
    expect(await broken.time.settled(broken.close())).toBe(false);
  });
});

describe("power loss", () => {
  test("a sync write that is superseded by a newer async write makes that write durable", async () => {
    for (const rotated of [false, true]) {
      for (const recordCacheBytes of [0, 1_000_000]) {
        const bench = await ReplicaBench.open({ recordCacheBytes });
        bench.write(writeOf("other", "v"));
        bench.write(writeOf("k", "newer, async", 2), { durability: "async" });
        await bench.settle();
        bench.write(writeOf("k", "newest, async", 3), { durability: "async" });
        await bench.settle();
        if (rotated) bench.disk.rotateLog();
        const responses = bench.write(writeOf("k", "older, sync", 1));
        await bench.settle();
        expect(responses).toEqual(APPLIED);
        bench.disk.losePower();
        await bench.disk.open();
        expect(bench.stored("k")).toBe("newest, async");
      }
    }
  });

  test("repeating an async write as sync makes it durable", async () => {
    const bench = await ReplicaBench.open();
    const write = writeOf("k", "v");
    bench.write(write, { durability: "async" });
    await bench.settle();
    bench.disk.rotateLog();
    const responses = bench.write(write, { durability: "sync" });
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    bench.disk.losePower();
    await bench.disk.open();
    expect(bench.stored("k")).toBe("v");
  });

  test("every acknowledged sync write, or a newer one, survives a power loss at any point", async () => {
    const step = fc.oneof(
      {
        weight: 8,
        arbitrary: fc.record({
          kind: fc.constant("write" as const),
          key: fc.constantFrom("a", "b", "c"),
          at: fc.integer({ min: 1, max: 6 }),
          durability: fc.constantFrom("sync" as const, "async" as const),
          settle: fc.boolean(),
        }),
      },
      { weight: 1, arbitrary: fc.constant({ kind: "rotate" as const }) },
    );
    await fc.assert(
      fc.asyncProperty(
        fc.array(step, { maxLength: 25 }),
        fc.nat(3),
        fc.constantFrom(0, 600, 1_000_000),
        async (steps, kept, recordCacheBytes) => {
          const bench = await ReplicaBench.open({ recordCacheBytes });
          bench.write(writeOf("created", "v"));
          await bench.settle();
          const pending: { key: string; at: number; responses: unknown[] }[] = [];
          for (const each of steps) {
            if (each.kind === "rotate") {
              bench.disk.rotateLog();
              continue;
            }
            const { key, at, durability } = each;
            const responses = bench.write(writeOf(key, `${at}`, at), { durability });
            if (durability === "sync") pending.push({ key, at, responses });
            if (each.settle) await bench.settle();
          }
          const acknowledged = pending.filter(({ responses }) => responses.length > 0);
          bench.disk.losePower((unsynced) => Math.min(kept, unsynced));
          await bench.disk.open();
          for (const { key, at } of acknowledged) {
            expect(Number(bench.stored(key))).toBeGreaterThanOrEqual(at);
          }
        },
      ),
      { numRuns: 200 },
    );
  });
});

describe("close", () => {
  test("commits queued and in-flight writes, and rejects later ones", async () => {
    const bench = await ReplicaBench.open();
    const release = bench.hold("batch");
    const first = bench.write(writeOf("a", "1"));
    await bench.settle();
    const second = bench.write(writeOf("b", "1"));
    const closed = bench.close();
    const late = bench.write(writeOf("c", "1"));
    expect(late).toEqual(refused("stopping"));
    release();
    await bench.time.settled(closed);
    expect([first, second]).toEqual([APPLIED, APPLIED]);
    expect(["a", "b", "c"].map((key) => bench.stored(key))).toEqual(["1", "1", undefined]);
  });

  test("commits a write queued in the same tick", async () => {
    const bench = await ReplicaBench.open();
    const responses = bench.write(writeOf("a", "1"));
    await bench.close();
    expect(responses).toEqual(APPLIED);
  });

  test("of an idle queue is immediate, and may be called twice", async () => {
    const bench = await ReplicaBench.open();
    await bench.close();
    await bench.close();
    expect(bench.calls()).toEqual({ getMany: 0, batch: 0, sync: 0 });
  });

  test("also rejects later writes of node metadata", async () => {
    const bench = await ReplicaBench.open();
    await bench.close();
    const outcomes: string[] = [];
    const put = bench.put({ key: utf8("mine"), value: utf8("x") });
    put.then(
      () => outcomes.push("written"),
      () => outcomes.push("refused"),
    );
    await bench.settle();
    expect(outcomes).toEqual(["refused"]);
    expect(bench.calls().batch).toBe(0);
    expect(bench.storageErrors).toEqual([]);
  });
});

describe("the data directory's commit position", () => {
  const positionOf = ({ store }: ReplicaBench): number => store.directory.state.position;

  /** The position that is stored on disk. */
  function storedPosition({ disk }: ReplicaBench): unknown {
    const key = metaKey("position");
    const bytes = disk.get(key);
    return bytes && decodeMeta(key, bytes);
  }

  test("advances only with synced batches of records, and is stored with them", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("a", "1"), { durability: "async" });
    await bench.settle();
    expect([storedPosition(bench), positionOf(bench)]).toEqual([undefined, 0]);
    bench.write(writeOf("a", "2", 2));
    bench.write(writeOf("b", "2", 2));
    await bench.settle();
    expect([storedPosition(bench), positionOf(bench)]).toEqual([1, 1]);
    await Promise.all([bench.put({ key: utf8("m"), value: utf8("1") }), bench.settle()]);
    expect(positionOf(bench)).toBe(1);
    // A duplicate of a synced write needs no batch.
    bench.write(writeOf("b", "2", 2), { durability: "async" });
    await bench.settle();
    expect(positionOf(bench)).toBe(1);
  });

  test("does not count a batch that failed", async () => {
    const bench = await ReplicaBench.open();
    bench.disk.fail("batch", { applied: true });
    bench.write(writeOf("a", "1"));
    await bench.settle();
    expect(positionOf(bench)).toBe(0);
  });
});
