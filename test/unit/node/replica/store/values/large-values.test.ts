// Large values are stored separately from their record metadata, so that operations that need only the
// metadata do not read them.
// A request to the harness returns an array that later receives the response. `settle()` runs
// pending work without advancing time. `writeOf` takes the key, value, timestamp in ms and write
// id.

import { expect, test } from "vitest";
import { equalBytes, utf8 } from "../../../../../../src/core/encoding/bytes.ts";
import { valueKey } from "../../../../../../src/core/value-key.ts";
import { SEPARATED_BYTES_MIN } from "../../../../../../src/node/replica/store/values/value-separation.ts";
import { storageKeyOf, APPLIED, ReplicaHarness, textOf, writeOf } from "../../../support.ts";

const LARGE = "x".repeat(SEPARATED_BYTES_MIN);
const CACHED = { recordCacheBytes: 1_000_000 };

/** A harness that has stored a large value at time 5, and has nothing in its cache. */
async function harnessWithLargeValue(
  opts: Parameters<typeof ReplicaHarness.open>[0] = {},
): Promise<ReplicaHarness> {
  const before = await ReplicaHarness.open();
  before.write(writeOf("k", LARGE, 5, "first"));
  await before.settle();
  const harness = await ReplicaHarness.open(opts, before.disk.copy());
  expect(harness.disk.get(valueKey(storageKeyOf("k")))).toBeDefined();
  return harness;
}

/** Makes the value unreadable, so that any attempt to read it fails. */
function breakValue(harness: ReplicaHarness): void {
  harness.disk.breakBlock(valueKey(storageKeyOf("k")));
}

test.each([{}, CACHED])(
  "digests and timestamp queries do not read a large value (%o)",
  async (opts) => {
    const harness = await harnessWithLargeValue(opts);
    breakValue(harness);
    for (let round = 0; round < 2; round++) {
      const [digests, timestamps] = [harness.digest("k"), harness.queryTimestamp("k")];
      await harness.settle();
      const { record } = writeOf("k", LARGE, 5, "first");
      expect(digests).toEqual([{ kind: "ok", value: record.digest }]);
      expect(timestamps).toEqual([{ kind: "ok", value: record.timestamp }]);
    }
  },
);

test("a large record's metadata is cached after one read, and a later read still returns the value", async () => {
  const harness = await harnessWithLargeValue(CACHED);
  harness.digest("k");
  await harness.settle();
  harness.digest("k");
  harness.queryTimestamp("k");
  await harness.settle();
  expect(harness.takeDiskCalls().getMany).toBe(1);
  // The first read fetches the metadata and the value. The second is served from the cache.
  for (const reads of [2, 0]) {
    const found = harness.read("k");
    await harness.settle();
    expect(found.map((response) => response.kind === "ok" && textOf(response.value))).toEqual([
      LARGE,
    ]);
    expect(harness.takeDiskCalls().getMany).toBe(reads);
  }
});

test("a read and a digest in one tick share one read of the record metadata", async () => {
  const harness = await harnessWithLargeValue();
  const [read, digest] = [harness.read("k"), harness.digest("k")];
  await harness.settle();
  expect([read[0]?.kind, digest[0]?.kind]).toEqual(["ok", "ok"]);
  // One call for the metadata, and one for the value.
  expect(harness.takeDiskCalls().getMany).toBe(2);
});

test.each([{}, CACHED])(
  "a newer write replaces a large value without reading it (%o)",
  async (opts) => {
    const harness = await harnessWithLargeValue(opts);
    breakValue(harness);
    harness.queryTimestamp("k");
    await harness.settle();
    const responses = harness.write(writeOf("k", "newer", 6, "second"));
    await harness.settle();
    expect(responses).toEqual(APPLIED);
    expect(harness.stored("k")).toBe("newer");
    expect(harness.disk.get(valueKey(storageKeyOf("k")))).toBeUndefined();
    // The stored bytes must match those of a replica that could read the old value.
    const reference = await ReplicaHarness.open();
    reference.write(writeOf("k", LARGE, 5, "first"));
    reference.write(writeOf("k", "newer", 6, "second"));
    await reference.settle();
    const [one, other] = [harness, reference].map(
      ({ disk }) => disk.get(storageKeyOf("k")) ?? utf8(""),
    );
    expect(one && other && equalBytes(one, other)).toBe(true);
  },
);

test.each([
  ["an older", 4, LARGE],
  // The stored value has timestamp 5. The new write wins the tie.
  ["the same", 5, `${LARGE}.`],
])(
  "a write with %s timestamp is compared with the stored large value, and the winner is kept intact",
  async (_name, at, expected) => {
    for (const opts of [{}, CACHED]) {
      const harness = await harnessWithLargeValue(opts);
      harness.queryTimestamp("k");
      await harness.settle();
      const responses = harness.write(writeOf("k", `${LARGE}.`, at, "other"));
      await harness.settle();
      expect(responses).toEqual(APPLIED);
      expect(harness.stored("k")).toBe(expected);
    }
  },
);

test("an unreadable large value stays quarantined after a write, until a repair from peers", async () => {
  const harness = await harnessWithLargeValue(CACHED);
  breakValue(harness);
  const found = harness.read("k");
  await harness.settle();
  expect(found).toEqual([{ kind: "refused", reason: "damaged-record" }]);
  harness.write(writeOf("k", `${LARGE}new`, 6));
  await harness.settle();
  const quarantined = harness.digest("k");
  await harness.settle();
  expect(quarantined).toEqual([{ kind: "refused", reason: "damaged-record" }]);
  const repairResponses = harness.repairFromQuorum("k", writeOf("k", `${LARGE}newest`, 7).record);
  await harness.settle();
  expect(repairResponses).toEqual(APPLIED);
  expect(harness.stored("k")).toBe(`${LARGE}newest`);
  // Only the metadata is under the record's key: the repaired value is stored separately again.
  expect(harness.disk.get(storageKeyOf("k"))?.length).toBeLessThan(500);
  const repaired = harness.digest("k");
  await harness.settle();
  expect(repaired).toMatchObject([{ kind: "ok" }]);
});

test("a write below the minimum timestamp is acknowledged if a newer large value supersedes it, even a corrupt one", async () => {
  const harness = await harnessWithLargeValue();
  // The fence rejects writes with timestamps up to 10 ms, unless a newer version supersedes them.
  harness.store.watermark.raise({ fence: writeOf("k", "", 10).record.timestamp });
  harness.store.quarantine.add(storageKeyOf("k"), "block");
  const responses = harness.write(writeOf("k", "older", 4, "other"));
  await harness.settle();
  expect(responses).toEqual(APPLIED);
});
