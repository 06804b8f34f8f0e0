// A replica batches the reads of one event-loop tick into one `getMany` call on the storage.
// A request to the harness returns an array that later receives the response. `settle()` runs
// pending work without advancing time. The third argument of `writeOf` is the timestamp in ms.

import { describe, expect, test } from "vitest";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import type { Span } from "../../../../src/ports/tracing.ts";
import { storageKeyOf, refused, ReplicaHarness, textOf, unknown, writeOf } from "../support.ts";

/** A harness whose disk holds these values. */
async function harnessWith(
  values: Readonly<Record<string, string>>,
  opts: Parameters<typeof ReplicaHarness.open>[0] = {},
): Promise<ReplicaHarness> {
  const harness = await ReplicaHarness.open(opts);
  for (const [key, value] of Object.entries(values)) {
    const { key: storageKey, record } = writeOf(key, value, 7);
    harness.disk.overwrite(storageKey, record.bytes);
  }
  harness.takeDiskCalls();
  return harness;
}

function valuesOf(responses: ReturnType<ReplicaHarness["read"]>): readonly unknown[] {
  return responses.map((response) => (response.kind === "ok" ? textOf(response.value) : response));
}

describe("reads", () => {
  test("25 reads and 25 timestamp queries in one event-loop tick share one storage call", async () => {
    const harness = await harnessWith({ a: "1", b: "2" });
    const reads = Array.from({ length: 25 }, (_, i) => harness.read(i % 2 === 0 ? "a" : "b"));
    const queries = Array.from({ length: 25 }, () => harness.queryTimestamp("a"));
    expect([...reads, ...queries].flat()).toEqual([]);
    await harness.settle();
    expect(reads.map(valuesOf)).toEqual(reads.map((_, i) => [i % 2 === 0 ? "1" : "2"]));
    // `harnessWith` stores every value with the timestamp 7 ms.
    expect(queries).toEqual(queries.map(() => [{ kind: "ok", value: timestampOfMs(7) }]));
    expect(harness.takeDiskCalls()).toEqual({ getMany: 1, batch: 0, sync: 0 });
    expect(harness.time.now()).toBe(0);
  });

  test("a missing key reads as undefined, with timestamp 0", async () => {
    const harness = await harnessWith({});
    const [read, query] = [harness.read("none"), harness.queryTimestamp("none")];
    await harness.settle();
    expect(read).toEqual([{ kind: "ok", value: undefined }]);
    expect(query).toEqual([{ kind: "ok", value: 0 }]);
  });

  test("a slow storage read does not block later reads", async () => {
    const harness = await harnessWith({ a: "1" });
    let release: () => void = () => {};
    let calls = 0;
    harness.disk.pause = (work) => {
      if (work === "getMany") calls += 1;
      return calls > 1 ? Promise.resolve() : new Promise((resolve) => void (release = resolve));
    };
    const slow = harness.read("a");
    await harness.settle();
    const quick = harness.read("a");
    await harness.settle();
    expect([valuesOf(slow), valuesOf(quick)]).toEqual([[], ["1"]]);
    release();
    await harness.settle();
    expect(valuesOf(slow)).toEqual(["1"]);
  });

  test("a read past its deadline is rejected, even if the record is cached", async () => {
    const harness = await harnessWith({ a: "1" }, { recordCacheBytes: 1_000_000 });
    const warm = harness.read("a");
    await harness.settle();
    expect(valuesOf(warm)).toEqual(["1"]);
    await harness.time.advance(100);
    // The second argument is the time until the deadline, in ms.
    const late = [harness.read("a", -1), harness.queryTimestamp("a", -1), harness.read("b", -1)];
    await harness.settle();
    expect(late).toEqual([refused("expired"), refused("expired"), refused("expired")]);
    const justInTime = harness.read("a", 0);
    await harness.settle();
    expect(valuesOf(justInTime)).toEqual(["1"]);
  });

  test("with readQueueMax=4, a fifth pending read is rejected and counted", async () => {
    const harness = await harnessWith({ a: "1" }, { readQueueMax: 4 });
    const release = harness.blockDisk("getMany");
    const admitted = [harness.read("a"), harness.read("a")];
    await harness.settle();
    admitted.push(harness.read("a"), harness.read("a"));
    const excess = [harness.read("a"), harness.queryTimestamp("a")];
    expect(excess).toEqual([refused("overloaded"), refused("overloaded")]);
    expect(harness.telemetry.count("refused", "readQueueMax")).toBe(2);
    release();
    await harness.settle();
    expect(admitted.map(valuesOf)).toEqual([["1"], ["1"], ["1"], ["1"]]);
    const again = harness.read("a");
    await harness.settle();
    expect(valuesOf(again)).toEqual(["1"]);
  });

  test("a corrupt record fails only the requests for its own key, and is counted once in the metrics", async () => {
    const harness = await harnessWith({ a: "1", b: "2" });
    harness.corruptRecord("a");
    const responses = [harness.read("a"), harness.queryTimestamp("a")];
    const good = harness.read("b");
    await harness.settle();
    expect(responses).toEqual([refused("damaged-record"), refused("damaged-record")]);
    expect(valuesOf(good)).toEqual(["2"]);
    expect(harness.telemetry.count("damagedRecords", "checksum")).toBe(1);
  });

  test("an unreadable block fails only its own key in a batch of 50", async () => {
    const keys = Array.from({ length: 50 }, (_, i) => `key-${i}`);
    const harness = await harnessWith(Object.fromEntries(keys.map((key) => [key, key])));
    harness.disk.breakBlock(storageKeyOf("key-17"));
    const reads = keys.map((key) => harness.read(key));
    await harness.settle();
    const responses = reads.map(valuesOf);
    expect(responses[17]).toEqual(refused("damaged-record"));
    const others = keys.filter((key) => key !== "key-17");
    expect(responses.filter((_, i) => i !== 17)).toEqual(others.map((key) => [key]));
    expect(harness.telemetry.count("damagedRecords", "block")).toBe(1);
    // The failed batch is bisected: 1 call, and 2 more for each of at most 6 halvings.
    expect(harness.takeDiskCalls().getMany).toBeLessThanOrEqual(13);
  });

  test("reads that fail with storage-error free their queue slots for later reads", async () => {
    const harness = await harnessWith({ a: "1" }, { readQueueMax: 2 });
    // The read of both keys fails, and then the retry of each.
    harness.disk.fail("getMany", { times: 3 });
    const failed = [harness.read("a"), harness.queryTimestamp("none")];
    await harness.settle();
    expect(failed).toEqual([unknown("storage-error"), unknown("storage-error")]);
    expect(harness.takeDiskCalls().getMany).toBe(3);
    const after = [harness.read("a"), harness.read("a")];
    await harness.settle();
    expect(after.map(valuesOf)).toEqual([["1"], ["1"]]);
    expect(harness.telemetry.lines.filter(({ level }) => level === "error")).toHaveLength(1);
  });

  test("the span of a storage read names the reason only if the read fails", async () => {
    const harness = await harnessWith({ a: "1" });
    const errors: (string | undefined)[] = [];
    const span: Span = {
      traceId: "a".repeat(32),
      spanId: "b".repeat(16),
      child: () => span,
      record: () => {},
      set: () => {},
      end: (error) => void errors.push(error),
    };
    harness.disk.fail("getMany");
    for (let i = 0; i < 2; i++) {
      harness.replica.read(storageKeyOf("a"), 1_000, () => {}, span);
      await harness.settle();
    }
    expect(errors).toEqual(["storage-error", undefined]);
  });

  test("after a transient error in a batched storage read, the keys are retried individually and succeed", async () => {
    const harness = await harnessWith({ a: "1", b: "2" });
    harness.disk.fail("getMany");
    const reads = [harness.read("a"), harness.read("b")];
    await harness.settle();
    expect(reads.map(valuesOf)).toEqual([["1"], ["2"]]);
  });
});

describe("the record cache", () => {
  const opts = { recordCacheBytes: 1_000_000 };

  test("serves repeated reads of present and absent keys without reading the storage again", async () => {
    const harness = await harnessWith({ a: "1" }, opts);
    for (let i = 0; i < 3; i++) {
      const [read, none] = [harness.read("a"), harness.read("none")];
      await harness.settle();
      expect(valuesOf(read)).toEqual(["1"]);
      expect(valuesOf(none)).toEqual([undefined]);
    }
    expect(harness.takeDiskCalls().getMany).toBe(1);
  });

  test("is not overwritten by a slow read that began before a commit", async () => {
    const harness = await harnessWith({ a: "1" }, opts);
    // "handOver" holds a read after it has fetched its data, before it returns.
    const release = harness.blockDisk("handOver");
    const before = harness.read("a");
    await harness.settle();
    harness.disk.pause = () => Promise.resolve();
    harness.write(writeOf("a", "2", 8));
    await harness.settle();
    release();
    await harness.settle();
    expect(valuesOf(before)).toEqual(["1"]);
    const after = harness.read("a");
    await harness.settle();
    expect(valuesOf(after)).toEqual(["2"]);
  });

  test("does not expose a write before it is synced", async () => {
    const harness = await harnessWith({ a: "1" }, opts);
    const release = harness.blockDisk("sync");
    harness.write(writeOf("a", "2", 8));
    await harness.settle();
    const during = harness.read("a");
    await harness.settle();
    expect(valuesOf(during)).toEqual(["1"]);
    release();
    await harness.settle();
    const after = harness.read("a");
    await harness.settle();
    expect(valuesOf(after)).toEqual(["2"]);
  });

  test("does not expose a write whose commit failed", async () => {
    const harness = await harnessWith({ a: "1" }, opts);
    // With `applied`, the batch reaches the disk although it reports a failure.
    harness.disk.fail("batch", { applied: true });
    harness.write(writeOf("a", "2", 8));
    await harness.settle();
    const read = harness.read("a");
    await harness.settle();
    expect(valuesOf(read)).toEqual(["1"]);
  });
});

test("1,000 simultaneous reads of large values are served in batches of 128", async () => {
  const harness = await harnessWith({ large: "v".repeat(100_000) });
  harness.takeDiskCalls();
  const responses = Array.from({ length: 1_000 }, () => harness.read("large"));
  await harness.settle();
  expect(responses.every(([response]) => response?.kind === "ok")).toBe(true);
  expect(harness.takeDiskCalls().getMany).toBe(Math.ceil(1_000 / 128));
});
