import { expect, test, vi } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { copyBytes, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId, parseKey, parseWriteId } from "../../../../src/core/ids.ts";
import { recordKey, type RecordKey } from "../../../../src/core/record-key.ts";
import { encodeRecord } from "../../../../src/core/version/lww/lww-record.ts";
import { recentOf } from "../../../../src/core/version/recent-writes.ts";
import { recordOf, type KvRecord } from "../../../../src/core/version/record.ts";
import { writeIdentity } from "../../../../src/core/version/write-identity.ts";
import { RecordCache } from "../../../../src/node/store/record-cache.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";

const keyOf = (name: string): RecordKey => recordKey(DEFAULT_BUCKET, parseKey(utf8(name)));

/** A record as received from a coordinator: a view into a shared buffer. */
function received(key: RecordKey, value: string): KvRecord {
  const content = { value: utf8(value), contentType: undefined, contentEncoding: undefined };
  const identity = writeIdentity({ writeId: parseWriteId("w"), content, ttlSeconds: undefined });
  const [timestamp, actor] = [timestampOfMs(1), parseActorId("0".repeat(24))];
  const version = { timestamp, actor, writeId: identity.writeId, content, expiresAt: undefined };
  const { bytes } = encodeRecord(key, version, recentOf(timestamp, identity));
  return recordOf(key, copyBytes(bytes));
}

test("the record cache copies a long-lived record out of the larger buffer that it arrived in", () => {
  const cache = new RecordCache(
    { recordCacheBytes: 10_000 },
    { telemetry: new RecordingTelemetry() },
  );
  const key = keyOf("read again and again");
  const first = received(key, "v");
  expect(first.bytes.buffer.byteLength).toBeGreaterThan(first.bytes.length);
  cache.enterCommit(key, first);
  // Other records overflow the cache, while the lookups keep this one from being evicted.
  for (let i = 0; i < 100; i++) {
    const other = keyOf(`other ${i}`);
    cache.enterCommit(other, received(other, "v"));
    cache.lookUp(key);
  }
  const kept = cache.lookUp(key)?.record;
  expect(kept?.bytes).toEqual(first.bytes);
  expect(kept?.versions).toEqual(first.versions);
  expect(kept?.bytes.buffer.byteLength).toBe(first.bytes.length);
});

// A new Map iterator skips over every deleted entry, which makes each insert into a full cache ten times as expensive.
test("the record cache uses a single Map iterator for all evictions", () => {
  const cache = new RecordCache(
    { recordCacheBytes: 5_000 },
    { telemetry: new RecordingTelemetry() },
  );
  const keys = Array.from({ length: 1_000 }, (_, i) => keyOf(`key ${i}`));
  const record = received(keyOf("key"), "v");
  const entries = vi.spyOn(Map.prototype, "entries");
  for (const key of keys) cache.enterCommit(key, record);
  const iterators = entries.mock.calls.length;
  entries.mockRestore();
  expect(iterators).toBe(1);
});
