// `UsageCounter` counts a member's keys and bytes per bucket by scanning on demand. `state.read`
// counts the records scanned; changing `state.ticket` simulates a write.

import { expect, test } from "vitest";
import { defaultBucketProperties } from "../../../../../src/core/buckets/bucket-properties.ts";
import { compareBytes, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey, parseNodeId } from "../../../../../src/core/ids.ts";
import { recordKey } from "../../../../../src/core/record-key.ts";
import { encodeRecord } from "../../../../../src/core/version/lww/lww-record.ts";
import { UsageCounter } from "../../../../../src/node/maintenance/usage/usage-counter.ts";
import type { MetadataStorage } from "../../../../../src/ports/storage.ts";
import { clusterConfigOf } from "../../../../../src/simulation/founders.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";
import { writeOf } from "../../support.ts";

/** A counter of a single member whose buckets have these numbers of keys. */
function counterOf(sizes: Readonly<Record<string, number>>) {
  const { version } = writeOf("k", "v").record;
  const records = Object.entries(sizes)
    .flatMap(([name, length]) =>
      Array.from({ length }, (_, i) => recordKey(parseBucketName(name), parseKey(utf8(`${i}`)))),
    )
    .toSorted(compareBytes)
    .map((key) => ({ key, value: encodeRecord(key, version, new Uint8Array()).bytes }));
  const state = { read: 0, ticket: 0, isInSync: (_partition: number) => true };
  // A fake range scan over `records`. For speed, it resumes its search from the last position,
  // `at`.
  let at = 0;
  const scanMetadata: MetadataStorage["scanMetadata"] = async ({ after, before }, bounds) => {
    const isBelow = (bound: Uint8Array, index: number): boolean =>
      compareBytes(records[index]?.key ?? Uint8Array.of(0xff), bound) <= 0;
    if (!isBelow(after, at)) at = 0;
    while (isBelow(after, at + 1)) at += 1;
    const first = isBelow(after, at) ? at + 1 : at;
    const entries = records
      .slice(first, first + bounds.entriesMax)
      .filter((_, i) => isBelow(before, first + i));
    state.read += entries.length;
    return { entries, ended: entries.length < bounds.entriesMax, damaged: false };
  };
  const id = parseNodeId("n1");
  const buckets = new Map(
    Object.keys(sizes).map((name) => [parseBucketName(name), defaultBucketProperties(1)]),
  );
  const clusterConfig = { ...clusterConfigOf([id]), buckets };
  const time = new VirtualTime({ drain });
  const counter = new UsageCounter(
    { id },
    {
      cache: { partitionTicket: () => state.ticket },
      clock: time.clock(),
      clusterConfig: () => clusterConfig,
      isInSync: (partition) => state.isInSync(partition),
      quotaSizes: () => [],
      storage: { scanMetadata },
      telemetry: new RecordingTelemetry(),
    },
  );
  // Requests the usage, which may start a scan, and returns the figures available `ms` later.
  const countedAfter = async (ms: number) => {
    counter.latest();
    await drain();
    await time.advance(ms);
    await drain();
    return counter.latest();
  };
  return { countedAfter, state, time };
}

test("the usage counter samples a bucket of 40,000 keys, and counts small buckets exactly", async () => {
  const { countedAfter, state } = counterOf({ "a-b": 7, aa: 40_000, a: 100, b: 3 });
  // The result is sorted by bucket name.
  const [a, ab, aa, b] = (await countedAfter(1))?.buckets ?? [];
  expect([a, ab, b]).toMatchObject([{ keys: 100, sampled: false }, { keys: 7 }, { keys: 3 }]);
  expect(aa?.sampled).toBe(true);
  // The sample of about 10,000 records has a standard error of 1%. This allows 3%.
  expect(Math.abs((aa?.keys ?? 0) - 40_000)).toBeLessThan(1_200);
  expect(state.read).toBeLessThan(10_500);
});

test("the usage counter scans only when usage is requested and the data has changed", async () => {
  const { countedAfter, state, time } = counterOf({ a: 100 });
  await time.advance(60_000);
  expect(state.read).toBe(0);
  await countedAfter(60_000);
  expect(await countedAfter(60_000)).toMatchObject({ ageMs: 0 });
  expect(state.read).toBe(100);
});

test("the usage counter scans at most 4,000 records/s under constant requests and writes", async () => {
  const { countedAfter, state } = counterOf({ a: 5_000 });
  // 100 rounds of 100 ms: 10 s in total.
  for (; state.ticket < 100; state.ticket++) await countedAfter(100);
  expect(state.read).toBeGreaterThan(20_000);
  expect(state.read).toBeLessThanOrEqual(40_000);
});

test("the usage counter leaves out partitions until they are resynced", async () => {
  const { countedAfter, state } = counterOf({ a: 100 });
  state.isInSync = (partition) => partition < 64;
  expect(await countedAfter(1)).toMatchObject({ partial: true, buckets: [{ partitions: 64 }] });
  state.isInSync = () => true;
  expect(await countedAfter(1_000)).toMatchObject({ partial: false, buckets: [{ keys: 100 }] });
});
