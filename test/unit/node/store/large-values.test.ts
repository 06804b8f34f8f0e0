import { expect, test } from "vitest";
import { equalBytes, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { valueKey } from "../../../../src/core/value-key.ts";
import { SEPARATED_BYTES_MIN } from "../../../../src/node/store/value-separation.ts";
import { addressOf, APPLIED, ReplicaBench, textOf, writeOf } from "../support.ts";

const LARGE = "x".repeat(SEPARATED_BYTES_MIN);
const CACHED = { recordCacheBytes: 1_000_000 };

/** A bench that has stored a large value at time 5, and has nothing in its cache. */
async function holding(opts: Parameters<typeof ReplicaBench.open>[0] = {}): Promise<ReplicaBench> {
  const before = await ReplicaBench.open();
  before.write(writeOf("k", LARGE, 5, "first"));
  await before.settle();
  const bench = await ReplicaBench.open(opts, before.disk.copy());
  expect(bench.disk.get(valueKey(addressOf("k")))).toBeDefined();
  return bench;
}

/** Makes sure that the value cannot have been read. */
function breakValue(bench: ReplicaBench): void {
  bench.disk.breakBlock(valueKey(addressOf("k")));
}

test.each([{}, CACHED])(
  "a digest and a learn of a large record do not read it (%o)",
  async (opts) => {
    const bench = await holding(opts);
    breakValue(bench);
    for (let time = 0; time < 2; time++) {
      const [digests, timestamps] = [bench.digest("k"), bench.queryTimestamp("k")];
      await bench.settle();
      const { record } = writeOf("k", LARGE, 5, "first");
      expect(digests).toEqual([{ kind: "ok", value: record.digest }]);
      expect(timestamps).toEqual([{ kind: "ok", value: record.stamp }]);
    }
  },
);

test("its outline is read once, and a read then still brings the value", async () => {
  const bench = await holding(CACHED);
  bench.digest("k");
  await bench.settle();
  bench.digest("k");
  bench.queryTimestamp("k");
  await bench.settle();
  expect(bench.calls().getMany).toBe(1);
  for (const reads of [2, 0]) {
    const found = bench.read("k");
    await bench.settle();
    expect(found.map((answer) => answer.kind === "ok" && textOf(answer.value))).toEqual([LARGE]);
    expect(bench.calls().getMany).toBe(reads);
  }
});

test("a read and a digest of one tick are answered from one read of the outlines", async () => {
  const bench = await holding();
  const [read, digest] = [bench.read("k"), bench.digest("k")];
  await bench.settle();
  expect([read[0]?.kind, digest[0]?.kind]).toEqual(["ok", "ok"]);
  expect(bench.calls().getMany).toBe(2);
});

test.each([{}, CACHED])(
  "a newer write replaces a large value without reading it (%o)",
  async (opts) => {
    const bench = await holding(opts);
    breakValue(bench);
    bench.queryTimestamp("k");
    await bench.settle();
    const answers = bench.write(writeOf("k", "newer", 6, "second"));
    await bench.settle();
    expect(answers).toEqual(APPLIED);
    expect(bench.stored("k")).toBe("newer");
    expect(bench.disk.get(valueKey(addressOf("k")))).toBeUndefined();
    const whole = await ReplicaBench.open();
    whole.write(writeOf("k", LARGE, 5, "first"));
    whole.write(writeOf("k", "newer", 6, "second"));
    await whole.settle();
    const [one, other] = [bench, whole].map(({ disk }) => disk.get(addressOf("k")) ?? utf8(""));
    expect(one && other && equalBytes(one, other)).toBe(true);
  },
);

test.each([
  ["older", 4, LARGE],
  ["of the same time", 5, `${LARGE}.`],
])("a write that is %s is merged with the value itself", async (_name, at, expected) => {
  for (const opts of [{}, CACHED]) {
    const bench = await holding(opts);
    bench.queryTimestamp("k");
    await bench.settle();
    const answers = bench.write(writeOf("k", `${LARGE}.`, at, "other"));
    await bench.settle();
    expect(answers).toEqual(APPLIED);
    expect(bench.stored("k")).toBe(expected);
  }
});

test("a value that is lost is found by a read, and what is then written stays in doubt until it is proven", async () => {
  const bench = await holding(CACHED);
  breakValue(bench);
  const found = bench.read("k");
  await bench.settle();
  expect(found).toEqual([{ kind: "refused", reason: "damaged-record" }]);
  bench.write(writeOf("k", `${LARGE}new`, 6));
  await bench.settle();
  expect(bench.digest("k")).toEqual([]);
  const proof = bench.prove("k", writeOf("k", `${LARGE}newest`, 7).record);
  await bench.settle();
  expect(proof).toEqual(APPLIED);
  expect(bench.stored("k")).toBe(`${LARGE}newest`);
  expect(bench.disk.get(addressOf("k"))?.length).toBeLessThan(500);
});

test("a write that a large value in doubt has superseded is taken, however old it is", async () => {
  const bench = await holding();
  bench.store.floor.raise({ fence: writeOf("k", "", 10).record.stamp });
  bench.store.quarantine.add(addressOf("k"), "block");
  const answers = bench.write(writeOf("k", "older", 4, "other"));
  await bench.settle();
  expect(answers).toEqual(APPLIED);
});
