// A replica batches the reads of one event-loop tick into one `getMany` call on the storage.

import { describe, expect, test } from "vitest";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { addressOf, refused, ReplicaBench, textOf, unknown, writeOf } from "../support.ts";

/** A bench whose disk holds these values. */
async function benchWith(
  values: Readonly<Record<string, string>>,
  opts: Parameters<typeof ReplicaBench.open>[0] = {},
): Promise<ReplicaBench> {
  const bench = await ReplicaBench.open(opts);
  for (const [key, value] of Object.entries(values)) {
    const { key: address, record } = writeOf(key, value, 7);
    bench.disk.overwrite(address, record.bytes);
  }
  bench.calls();
  return bench;
}

function valuesOf(responses: ReturnType<ReplicaBench["read"]>): readonly unknown[] {
  return responses.map((response) => (response.kind === "ok" ? textOf(response.value) : response));
}

describe("reads", () => {
  test("50 reads and timestamp queries in one tick share one getMany", async () => {
    const bench = await benchWith({ a: "1", b: "2" });
    const reads = Array.from({ length: 25 }, (_, i) => bench.read(i % 2 === 0 ? "a" : "b"));
    const queries = Array.from({ length: 25 }, () => bench.queryTimestamp("a"));
    expect([...reads, ...queries].flat()).toEqual([]);
    await bench.settle();
    expect(reads.map(valuesOf)).toEqual(reads.map((_, i) => [i % 2 === 0 ? "1" : "2"]));
    expect(queries).toEqual(queries.map(() => [{ kind: "ok", value: timestampOfMs(7) }]));
    expect(bench.calls()).toEqual({ getMany: 1, batch: 0, sync: 0 });
    expect(bench.time.now()).toBe(0);
  });

  test("a missing key reads as undefined, with timestamp 0", async () => {
    const bench = await benchWith({});
    const [read, query] = [bench.read("none"), bench.queryTimestamp("none")];
    await bench.settle();
    expect(read).toEqual([{ kind: "ok", value: undefined }]);
    expect(query).toEqual([{ kind: "ok", value: 0 }]);
  });

  test("a slow getMany does not block later reads", async () => {
    const bench = await benchWith({ a: "1" });
    let release: () => void = () => {};
    let calls = 0;
    bench.disk.pause = (work) => {
      if (work === "getMany") calls += 1;
      return calls > 1 ? Promise.resolve() : new Promise((resolve) => void (release = resolve));
    };
    const slow = bench.read("a");
    await bench.settle();
    const quick = bench.read("a");
    await bench.settle();
    expect([valuesOf(slow), valuesOf(quick)]).toEqual([[], ["1"]]);
    release();
    await bench.settle();
    expect(valuesOf(slow)).toEqual(["1"]);
  });

  test("a read past its deadline is rejected, even if the record is cached", async () => {
    const bench = await benchWith({ a: "1" }, { recordCacheBytes: 1_000_000 });
    const warm = bench.read("a");
    await bench.settle();
    expect(valuesOf(warm)).toEqual(["1"]);
    await bench.time.advance(100);
    const late = [bench.read("a", -1), bench.queryTimestamp("a", -1), bench.read("b", -1)];
    await bench.settle();
    expect(late).toEqual([refused("expired"), refused("expired"), refused("expired")]);
    const justInTime = bench.read("a", 0);
    await bench.settle();
    expect(valuesOf(justInTime)).toEqual(["1"]);
  });

  test("with readQueueMax=4, a fifth pending read is rejected and counted", async () => {
    const bench = await benchWith({ a: "1" }, { readQueueMax: 4 });
    const release = bench.hold("getMany");
    const admitted = [bench.read("a"), bench.read("a")];
    await bench.settle();
    admitted.push(bench.read("a"), bench.read("a"));
    const excess = [bench.read("a"), bench.queryTimestamp("a")];
    expect(excess).toEqual([refused("overloaded"), refused("overloaded")]);
    expect(bench.telemetry.count("refused", "readQueueMax")).toBe(2);
    release();
    await bench.settle();
    expect(admitted.map(valuesOf)).toEqual([["1"], ["1"], ["1"], ["1"]]);
    const again = bench.read("a");
    await bench.settle();
    expect(valuesOf(again)).toEqual(["1"]);
  });

  test("a corrupt record fails reads and timestamp queries, is counted once, and does not affect other keys", async () => {
    const bench = await benchWith({ a: "1", b: "2" });
    bench.corruptRecord("a");
    const responses = [bench.read("a"), bench.queryTimestamp("a")];
    const good = bench.read("b");
    await bench.settle();
    expect(responses).toEqual([refused("damaged-record"), refused("damaged-record")]);
    expect(valuesOf(good)).toEqual(["2"]);
    expect(bench.telemetry.count("damagedRecords", "checksum")).toBe(1);
  });

  test("an unreadable block fails only its own key in a batch of 50", async () => {
    const keys = Array.from({ length: 50 }, (_, i) => `key-${i}`);
    const bench = await benchWith(Object.fromEntries(keys.map((key) => [key, key])));
    bench.disk.breakBlock(addressOf("key-17"));
    const reads = keys.map((key) => bench.read(key));
    await bench.settle();
    const responses = reads.map(valuesOf);
    expect(responses[17]).toEqual(refused("damaged-record"));
    const others = keys.filter((key) => key !== "key-17");
    expect(responses.filter((_, i) => i !== 17)).toEqual(others.map((key) => [key]));
    expect(bench.telemetry.count("damagedRecords", "block")).toBe(1);
    expect(bench.calls().getMany).toBeLessThanOrEqual(13);
  });

  test("reads that fail with storage-error free their queue slots for later reads", async () => {
    const bench = await benchWith({ a: "1" }, { readQueueMax: 2 });
    bench.disk.fail("getMany", { times: 3 });
    const failed = [bench.read("a"), bench.queryTimestamp("none")];
    await bench.settle();
    expect(failed).toEqual([unknown("storage-error"), unknown("storage-error")]);
    expect(bench.calls().getMany).toBe(3);
    const after = [bench.read("a"), bench.read("a")];
    await bench.settle();
    expect(after.map(valuesOf)).toEqual([["1"], ["1"]]);
    expect(bench.telemetry.lines.filter(({ level }) => level === "error")).toHaveLength(1);
  });

  test("after a transient getMany error, the keys are retried individually and succeed", async () => {
    const bench = await benchWith({ a: "1", b: "2" });
    bench.disk.fail("getMany");
    const reads = [bench.read("a"), bench.read("b")];
    await bench.settle();
    expect(reads.map(valuesOf)).toEqual([["1"], ["2"]]);
  });
});

describe("the record cache", () => {
  const opts = { recordCacheBytes: 1_000_000 };

  test("serves repeated reads of present and absent keys without another getMany", async () => {
    const bench = await benchWith({ a: "1" }, opts);
    for (let i = 0; i < 3; i++) {
      const [read, none] = [bench.read("a"), bench.read("none")];
      await bench.settle();
      expect(valuesOf(read)).toEqual(["1"]);
      expect(valuesOf(none)).toEqual([undefined]);
    }
    expect(bench.calls().getMany).toBe(1);
  });

  test("is not overwritten by a slow read that began before a commit", async () => {
    const bench = await benchWith({ a: "1" }, opts);
    const release = bench.hold("handOver");
    const before = bench.read("a");
    await bench.settle();
    bench.disk.pause = () => Promise.resolve();
    bench.write(writeOf("a", "2", 8));
    await bench.settle();
    release();
    await bench.settle();
    expect(valuesOf(before)).toEqual(["1"]);
    const after = bench.read("a");
    await bench.settle();
    expect(valuesOf(after)).toEqual(["2"]);
  });

  test("does not expose a write before it is synced", async () => {
    const bench = await benchWith({ a: "1" }, opts);
    const release = bench.hold("sync");
    bench.write(writeOf("a", "2", 8));
    await bench.settle();
    const during = bench.read("a");
    await bench.settle();
    expect(valuesOf(during)).toEqual(["1"]);
    release();
    await bench.settle();
    const after = bench.read("a");
    await bench.settle();
    expect(valuesOf(after)).toEqual(["2"]);
  });

  test("does not expose a write whose commit failed", async () => {
    const bench = await benchWith({ a: "1" }, opts);
    bench.disk.fail("batch", { applied: true });
    bench.write(writeOf("a", "2", 8));
    await bench.settle();
    const read = bench.read("a");
    await bench.settle();
    expect(valuesOf(read)).toEqual(["1"]);
  });
});

test("1,000 simultaneous reads of large values are served in batches of 128", async () => {
  const bench = await benchWith({ large: "v".repeat(100_000) });
  bench.calls();
  const responses = Array.from({ length: 1_000 }, () => bench.read("large"));
  await bench.settle();
  expect(responses.every(([response]) => response?.kind === "ok")).toBe(true);
  expect(bench.calls().getMany).toBe(8);
});
