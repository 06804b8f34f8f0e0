// What a delete by prefix does to a replica's record cache: its listing fills it, and its tombstones stay out of it.
import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES } from "../../../../src/core/encoding/bytes.ts";
import { ByteReader, ByteWriter } from "../../../../src/core/encoding/codec.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { decodeList, encodeList, type ListRequest } from "../../../../src/core/messages/list.ts";
import { LiveFinder } from "../../../../src/node/replica/live-finder.ts";
import { RecordCache } from "../../../../src/node/replica/store/record-cache.ts";
import { keysOfPartitionZero, ReplicaHarness, textOf, writeOf } from "../support.ts";

const [KEY = "", OTHER = ""] = keysOfPartitionZero(2);
const CACHED = { recordCacheBytes: 100_000 };
const REQUEST = {
  range: { bucket: DEFAULT_BUCKET, prefix: EMPTY_BYTES, after: undefined },
  partitions: [0],
  entriesMax: 10,
  withRecent: false,
  aliveAt: timestampOfMs(1),
} satisfies ListRequest;

function overTheWire(request: ListRequest): ListRequest {
  const writer = new ByteWriter();
  encodeList(writer, request);
  return decodeList(new ByteReader(writer.written()), "alive");
}

test.for([
  [true, "small", 0],
  [true, "x".repeat(2_000), 1],
  [false, "small", 1],
] as const)(
  "only a listing that asks for it caches records, and only small ones (%#)",
  async ([warmsCache, value, reads]) => {
    const first = await ReplicaHarness.open();
    first.write(writeOf(KEY, value));
    await first.settle();
    const harness = await ReplicaHarness.open(CACHED, first.disk.copy());
    harness.replica.list(
      overTheWire({ ...REQUEST, warmsCache }),
      harness.time.now() + 1_000,
      () => {},
    );
    await harness.settle();
    harness.takeDiskCalls();
    const responses = harness.read(KEY);
    await harness.settle();
    expect(responses.map((it) => it.kind === "ok" && textOf(it.value))).toEqual([value]);
    expect(harness.takeDiskCalls().getMany).toBe(reads);
  },
);

test.for(["is written during the scan", "is quarantined"])(
  "a listing does not cache a key that %s",
  async (event) => {
    const { time, telemetry } = await ReplicaHarness.open();
    const cache = new RecordCache(CACHED, { telemetry });
    const [affected, other] = [writeOf(KEY, "old"), writeOf(OTHER, "old")];
    const entries = [affected, other]
      .map(({ key, record }) => ({ key, value: record.bytes }))
      .toSorted((a, b) => Buffer.compare(a.key, b.key));
    const scanMetadata = async () => {
      if (event !== "is quarantined") cache.drop(affected.key);
      return { entries, ended: true, damaged: false };
    };
    const finder = new LiveFinder({
      cache,
      clock: time.clock(),
      quarantine: { has: (key) => event === "is quarantined" && key === affected.key },
      storage: { scanMetadata },
      stored: { getMany: async () => [] },
    });
    const limits = { keysMax: 10, responseBytesMax: 10_000, deadline: time.now() + 1_000 };
    await finder.find({ ...REQUEST, ...limits, warmsCache: true, refusal: () => undefined });
    expect(cache.lookUp(affected.key)).toBeUndefined();
    expect(textOf(cache.lookUp(other.key)?.record)).toBe("old");
  },
);

test("a batched delete removes its key from the cache, but a batched put and a single delete are cached", async () => {
  const harness = await ReplicaHarness.open(CACHED);
  harness.write(writeOf("batched", "old"));
  harness.write(writeOf("single", undefined));
  await harness.settle();
  const writes = [writeOf("batched", undefined, 2, "w2"), writeOf("put", "new")];
  harness.replica.writeMany({ writes, durability: "sync" }, harness.time.now() + 1_000, () => {});
  await harness.settle();
  harness.takeDiskCalls();
  for (const [key, value, reads] of [
    ["single", undefined, 0],
    ["put", "new", 0],
    ["batched", undefined, 1],
  ] as const) {
    const responses = harness.read(key);
    await harness.settle();
    expect(responses.map((it) => it.kind === "ok" && textOf(it.value))).toEqual([value]);
    expect(harness.takeDiskCalls().getMany).toBe(reads);
  }
});
