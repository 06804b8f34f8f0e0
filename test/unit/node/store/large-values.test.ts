// Large values are stored separately from their record metadata, so that operations that need only the
// metadata do not read them.

import { expect, test } from "vitest";
import { equalBytes, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { valueKey } from "../../../../src/core/value-key.ts";
import { SEPARATED_BYTES_MIN } from "../../../../src/node/store/value-separation.ts";
import { addressOf, APPLIED, ReplicaBench, textOf, writeOf } from "../support.ts";

const LARGE = "x".repeat(SEPARATED_BYTES_MIN);
const CACHED = { recordCacheBytes: 1_000_000 };

/** A bench that has stored a large value at time 5, and has nothing in its cache. */
async function benchWithLargeValue(
  opts: Parameters<typeof ReplicaBench.open>[0] = {},
): Promise<ReplicaBench> {
  const before = await ReplicaBench.open();
  before.write(writeOf("k", LARGE, 5, "first"));
  await before.settle();
  const bench = await ReplicaBench.open(opts, before.disk.copy());
  expect(bench.disk.get(valueKey(addressOf("k")))).toBeDefined();
  return bench;
}

/** Makes the value unreadable, so that any attempt to read it fails. */
function breakValue(bench: ReplicaBench): void {
  bench.disk.breakBlock(valueKey(addressOf("k")));
}

test.each([{}, CACHED])(
  "digests and timestamp queries do not read a large value (%o)",
  async (opts) => {
    const bench = await benchWithLargeValue(opts);
    breakValue(bench);
    for (let time = 0; time < 2; time++) {
      const [digests, timestamps] = [bench.digest("k"), bench.queryTimestamp("k")];
      await bench.settle();
      const { record } = writeOf("k", LARGE, 5, "first");
      expect(digests).toEqual([{ kind: "ok", value: record.digest }]);
      expect(timestamps).toEqual([{ kind: "ok", value: record.timestamp }]);
    }
  },
);

test("a large record's metadata is cached after one read, and a later read still returns the value", async () => {
  const bench = await benchWithLargeValue(CACHED);
  bench.digest("k");
  await bench.settle();
  bench.digest("k");
  bench.queryTimestamp("k");
  await bench.settle();
  expect(bench.calls().getMany).toBe(1);
  for (const reads of [2, 0]) {
    const found = bench.read("k");
    await bench.settle();
    expect(found.map((response) => response.kind === "ok" && textOf(response.value))).toEqual([
      LARGE,
    ]);
    expect(bench.calls().getMany).toBe(reads);
  }
});

test("a read and a digest in one tick share one read of the record metadata", async () => {
  const bench = await benchWithLargeValue();
  const [read, digest] = [bench.read("k"), bench.digest("k")];
  await bench.settle();
  expect([read[0]?.kind, digest[0]?.kind]).toEqual(["ok", "ok"]);
  expect(bench.calls().getMany).toBe(2);
});

test.each([{}, CACHED])(
  "a newer write replaces a large value without reading it (%o)",
  async (opts) => {
    const bench = await benchWithLargeValue(opts);
    breakValue(bench);
    bench.queryTimestamp("k");
    await bench.settle();
    const responses = bench.write(writeOf("k", "newer", 6, "second"));
    await bench.settle();
    expect(responses).toEqual(APPLIED);
    expect(bench.stored("k")).toBe("newer");
    expect(bench.disk.get(valueKey(addressOf("k")))).toBeUndefined();
    const reference = await ReplicaBench.open();
    reference.write(writeOf("k", LARGE, 5, "first"));
    reference.write(writeOf("k", "newer", 6, "second"));
    await reference.settle();
    const [one, other] = [bench, reference].map(({ disk }) => disk.get(addressOf("k")) ?? utf8(""));
    expect(one && other && equalBytes(one, other)).toBe(true);
  },
);

test.each([
  ["an older", 4, LARGE],
  ["the same", 5, `${LARGE}.`],
])(
  "a write with %s timestamp is merged with the full stored value",
  async (_name, at, expected) => {
    for (const opts of [{}, CACHED]) {
      const bench = await benchWithLargeValue(opts);
      bench.queryTimestamp("k");
      await bench.settle();
      const responses = bench.write(writeOf("k", `${LARGE}.`, at, "other"));
      await bench.settle();
      expect(responses).toEqual(APPLIED);
      expect(bench.stored("k")).toBe(expected);
    }
  },
);

test("an unreadable large value stays quarantined after a write, until a repair from peers", async () => {
  const bench = await benchWithLargeValue(CACHED);
  breakValue(bench);
  const found = bench.read("k");
  await bench.settle();
  expect(found).toEqual([{ kind: "refused", reason: "damaged-record" }]);
  bench.write(writeOf("k", `${LARGE}new`, 6));
  await bench.settle();
  const quarantined = bench.digest("k");
  await bench.settle();
  expect(quarantined).toEqual([{ kind: "refused", reason: "damaged-record" }]);
  const proof = bench.repairFromQuorum("k", writeOf("k", `${LARGE}newest`, 7).record);
  await bench.settle();
  expect(proof).toEqual(APPLIED);
  expect(bench.stored("k")).toBe(`${LARGE}newest`);
  expect(bench.disk.get(addressOf("k"))?.length).toBeLessThan(500);
  const repaired = bench.digest("k");
  await bench.settle();
  expect(repaired).toMatchObject([{ kind: "ok" }]);
});

test("a write below the fence is acknowledged if a quarantined large value supersedes it", async () => {
  const bench = await benchWithLargeValue();
  bench.store.watermark.raise({ fence: writeOf("k", "", 10).record.timestamp });
  bench.store.quarantine.add(addressOf("k"), "block");
  const responses = bench.write(writeOf("k", "older", 4, "other"));
  await bench.settle();
  expect(responses).toEqual(APPLIED);
});
