import { assert, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { copyBytes, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseKey, parseWriteId } from "../../../../../src/core/ids.ts";
import { recordKey, type RecordKey } from "../../../../../src/core/record-key.ts";
import { encodeRecord } from "../../../../../src/core/version/lww/lww-record.ts";
import { recentOf } from "../../../../../src/core/version/recent-writes.ts";
import { digestOf, recordOf, type KvRecord } from "../../../../../src/core/version/record.ts";
import { writeIdentity } from "../../../../../src/core/version/write-identity.ts";
import { RecordCache } from "../../../../../src/node/replica/store/record-cache.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { receivedRecord } from "../../../../../src/core/messages/key-group.ts";
import {
  decodeMetadataRecord,
  metadataBytes,
} from "../../../../../src/core/version/metadata-record.ts";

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

const open = (): RecordCache =>
  new RecordCache({ recordCacheBytes: 2 ** 20 }, { telemetry: new RecordingTelemetry() });

test("a cached record does not keep the message that it arrived in", () => {
  const [cache, key] = [open(), keyOf("k")];
  for (const value of ["small", "large".repeat(4_000)]) {
    const { bytes, versions } = received(key, value);
    const message = Buffer.alloc(2 ** 20);
    message.set(bytes);
    cache.addCommitted(key, receivedRecord(key, message.subarray(0, bytes.length)));
    const kept = cache.lookUp(key)?.record;
    expect(kept?.versions).toEqual(versions);
    expect(kept?.bytes.buffer).not.toBe(message.buffer);
  }
});

test("the cache tells an absent record and a record's metadata from a full record", () => {
  const [cache, absent, large] = [open(), keyOf("absent"), keyOf("large")];
  cache.addRead(absent, { kind: "full", record: undefined }, cache.ticket(absent));
  expect(cache.lookUp(absent)).toEqual({ kind: "full", record: undefined });

  const record = received(large, "v".repeat(20_000));
  const metadata = decodeMetadataRecord(large, metadataBytes(large, record));
  assert(metadata.kind === "metadata");
  cache.addRead(large, { kind: "metadata", metadata }, cache.ticket(large));
  expect(cache.lookUp(large)).toBeUndefined();
  const known = cache.lookUpMetadata(large);
  assert(known?.kind === "metadata");
  expect(known.metadata.describes(record.bytes)).toBe(true);
  expect(known.metadata.digest).toBe(digestOf(record));
});
