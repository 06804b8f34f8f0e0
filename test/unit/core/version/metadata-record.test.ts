// A large record is stored as two entries, its metadata and its value, so that digests and listings
// need not read the value.

import { describe, expect, test } from "vitest";
import { hex, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId, parseBucketName, parseKey, parseWriteId } from "../../../../src/core/ids.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { encodeRecord } from "../../../../src/core/version/lww/lww-record.ts";
import { ballotAfter, NO_BALLOT } from "../../../../src/core/version/strong/ballot.ts";
import {
  metadataOf,
  decodeMetadataRecord,
  metadataBytes,
} from "../../../../src/core/version/metadata-record.ts";
import { decodeRecord, digestOf, type KvRecord } from "../../../../src/core/version/record.ts";
import { Sibling } from "../../../../src/core/version/siblings/sibling.ts";
import { encodeSiblings } from "../../../../src/core/version/siblings/siblings-record.ts";
import { encodeStrong } from "../../../../src/core/version/strong/strong-record.ts";
import { unconfirmedBytes } from "../../../../src/core/version/unconfirmed.ts";

const KEY = recordKey(parseBucketName("b"), parseKey(utf8("k")));
// The list of recent writes, by which a record recognises retries: one arbitrary 20-byte entry.
const RECENT = new Uint8Array(20).fill(7);
const actor = parseActorId("00112233445566778899aabb");

const version = (value: string) => ({
  timestamp: timestampOfMs(5),
  actor,
  writeId: parseWriteId("w"),
  content: { value: utf8(value), contentType: "text/plain", contentEncoding: undefined },
  expiresAt: 9,
});
const lww = (value: string) => encodeRecord(KEY, version(value), RECENT);

const accepted = ballotAfter(NO_BALLOT);
const recordsOf = (value: string): Readonly<Record<KvRecord["mode"], KvRecord>> => ({
  lww: lww(value),
  siblings: encodeSiblings(
    KEY,
    [{ actor, discarded: timestampOfMs(3), siblings: [Sibling.of(version(value))] }],
    RECENT,
  ),
  strong: encodeStrong(KEY, {
    intents: [],
    promised: ballotAfter(accepted),
    accepted,
    registerValue: lww(value),
  }),
});

describe.each(["lww", "siblings", "strong"] as const)(
  "separately stored record metadata (%s)",
  (mode) => {
    const record = recordsOf("value".repeat(1_000))[mode];
    const stored = metadataBytes(KEY, record);
    const metadataRecord = decodeMetadataRecord(KEY, stored);

    test("has the record's digest, size, timestamp and recent writes", () => {
      if (metadataRecord.kind !== "metadata") throw new Error(metadataRecord.kind);
      expect(stored.length).toBeLessThan(250);
      expect(metadataRecord.hasValues).toBe(false);
      expect(metadataRecord.digest).toBe(digestOf(record));
      expect(metadataRecord.recordBytes).toBe(record.bytes.length);
      // `true` includes the list of recent writes.
      expect(hex(metadataRecord.record.bytes)).toBe(hex(metadataOf(KEY, record, true).bytes));
    });

    test("matches its own record, but not one with a different value", () => {
      if (metadataRecord.kind !== "metadata") throw new Error(metadataRecord.kind);
      expect(metadataRecord.describes(record.bytes)).toBe(true);
      expect(metadataRecord.describes(recordsOf("VALUE".repeat(1_000))[mode].bytes)).toBe(false);
      expect(metadataRecord.describes(recordsOf("value".repeat(999))[mode].bytes)).toBe(false);
    });

    test("is not decoded as a full record", () => {
      // "newer" means an unknown format, which is attributed to a newer release.
      expect(decodeRecord(KEY, stored).kind).toBe("newer");
    });

    test("is reported as damaged if any byte is corrupt or it is truncated", () => {
      for (let at = 0; at < stored.length; at++) {
        const corrupt = Uint8Array.from(stored);
        corrupt[at] = (corrupt[at] ?? 0) ^ 1;
        expect(decodeMetadataRecord(KEY, corrupt)).toMatchObject({ kind: "damaged" });
      }
      expect(decodeMetadataRecord(KEY, stored.subarray(0, 6))).toMatchObject({ kind: "damaged" });
    });
  },
);

test("decodeMetadataRecord also reads a small record that is stored together with its value", () => {
  const record = lww("small");
  const metadataRecord = decodeMetadataRecord(KEY, record.bytes);
  expect(metadataRecord).toMatchObject({ hasValues: true, recordBytes: record.bytes.length });
  expect(metadataRecord).toMatchObject({ digest: digestOf(record) });
});

test("decodeMetadataRecord recognises a record that awaits repair ('unconfirmed')", () => {
  const record = lww("small");
  expect(decodeMetadataRecord(KEY, unconfirmedBytes(record)).kind).toBe("unconfirmed");
});
