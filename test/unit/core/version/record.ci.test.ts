// The on-disk encoding of a last-write-wins record: one version, the key's recent writes (to recognise retries),
// and a CRC-32 that also covers the key. An actor is the id of the writing node. Decoding gives "record",
// "damaged", or "newer" (intact, but presumably written by a newer release). Flags: 1 tombstone, 2 content type, 4
// content encoding, 8 expiry.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { compareBytes, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { crc32 } from "../../../../src/core/encoding/hash.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseActorId, parseBucketName, parseKey, parseWriteId } from "../../../../src/core/ids.ts";
import { recordKey, type RecordKey } from "../../../../src/core/record-key.ts";
import type { RecentWrites } from "../../../../src/core/version/recent-writes.ts";
import { encodeRecord, withRecent } from "../../../../src/core/version/lww/lww-record.ts";
import {
  decodeRecord,
  digestOf,
  NO_RECORD,
  RECORD_OVERHEAD_BYTES_MAX,
} from "../../../../src/core/version/record.ts";
import type { Version } from "../../../../src/core/version/version.ts";
import {
  bitsOf,
  bytes,
  newLwwRecord,
  recordKeys,
  version,
  withBitFlipped,
} from "../support/arbitraries.ts";
import { forAll } from "../support/for-all.ts";

const KEY = recordKey(parseBucketName("default"), parseKey(utf8("some/key")));

/** Reference encoding of the documented record format. */
function naiveRecordBytes(key: RecordKey, sample: Version, recent: RecentWrites): number[] {
  const text = (it: string): number[] => [it.length, ...utf8(it)];
  const u64 = (it: number): number[] => [...bigEndian(it, 8)];
  const { timestamp, actor, writeId, content, expiresAt } = sample;
  const flags =
    (content === undefined ? 1 : 0) +
    (content?.contentType === undefined ? 0 : 2) +
    (content?.contentEncoding === undefined ? 0 : 4) +
    (expiresAt === undefined ? 0 : 8);
  // Format 2, mode 1 (last-write-wins), then the fields. Each recent write takes 20 bytes.
  const body = [
    2,
    1,
    flags,
    ...u64(timestamp),
    ...(actor.match(/../g) ?? []).map((b) => parseInt(b, 16)),
    ...(expiresAt === undefined ? [] : u64(expiresAt)),
    ...text(writeId),
    ...(content?.contentType === undefined ? [] : text(content.contentType)),
    ...(content?.contentEncoding === undefined ? [] : text(content.contentEncoding)),
    recent.byteLength / 20,
    ...recent,
    ...(content?.value ?? []),
  ];
  const checksum = crc32(Uint8Array.from([...key, ...body]));
  return [
    ...body,
    checksum >>> 24,
    (checksum >>> 16) & 255,
    (checksum >>> 8) & 255,
    checksum & 255,
  ];
}

function bigEndian(value: number, byteLength: number): Uint8Array {
  const view = new DataView(new ArrayBuffer(8));
  view.setBigUint64(0, BigInt(value));
  return new Uint8Array(view.buffer).subarray(8 - byteLength);
}

/** Converts bytes to numbers, so that views and copies of the same bytes compare equal. */
function plain({ content, ...rest }: Version): unknown {
  return { ...rest, content: content && { ...content, value: [...content.value] } };
}

/** Appends a valid checksum to arbitrary bytes. */
function withChecksum(key: RecordKey, body: Uint8Array): Uint8Array {
  const checksum = new DataView(new ArrayBuffer(4));
  checksum.setUint32(0, crc32(Uint8Array.from([...key, ...body])));
  return Uint8Array.from([...body, ...new Uint8Array(checksum.buffer)]);
}

/**
 * Whether the tail has every field that the flags announce and, in format 2, the recent writes. A
 * tombstone must have nothing after them.
 */
function isTailComplete(format: number, flags: number, tail: readonly number[]): boolean {
  let rest = [...tail];
  const take = (length: number): boolean => {
    const isComplete = rest.length >= length;
    rest = rest.slice(length);
    return isComplete;
  };
  if ((flags & 8) !== 0 && !take(8)) return false;
  for (const announced of [1, flags & 2, flags & 4]) {
    if (announced !== 0 && !take(1 + (rest[0] ?? 255))) return false;
  }
  if (format === 2 && !take(1 + 20 * (rest[0] ?? 255))) return false;
  return flags < (format === 2 ? 16 : 8) && ((flags & 1) === 0 || rest.length === 0);
}

describe("a record", () => {
  test("round-trips any version", async () => {
    await forAll(
      [recordKeys, version],
      (key, sample) => {
        const { bytes: encoded, version: kept } = newLwwRecord(key, sample);
        expect(plain(kept)).toEqual(plain(sample));
        const record = decodeRecord(key, encoded);
        expect(record.kind === "record" && record.versions.map(plain)).toEqual([plain(sample)]);
        expect(record.kind === "record" && record.bytes).toBe(encoded);
        expect(record.kind === "record" && record.timestamp).toBe(sample.timestamp);
      },
      1_000,
    );
  });

  test("matches the reference encoding", async () => {
    const entries = fc
      .nat(3)
      .chain((count) => bytes({ minLength: 20 * count, maxLength: 20 * count }));
    await forAll([recordKeys, version, entries], (key, sample, recent) =>
      expect([...encodeRecord(key, sample, recent).bytes]).toEqual(
        naiveRecordBytes(key, sample, recent),
      ),
    );
  });

  // Existing data must stay readable: changing these bytes requires a new format number.
  const sample: Version = {
    timestamp: 0x1234567890abc as HlcTimestamp,
    actor: parseActorId("00112233445566778899aabb"),
    writeId: parseWriteId("w1"),
    content: { value: utf8("hi"), contentType: "text/plain", contentEncoding: undefined },
    expiresAt: undefined,
  };

  test("has a pinned encoding in format 2", () => {
    const stored =
      "02010a" + // format, mode, flags
      "0001234567890abc" + // timestamp
      "00112233445566778899aabb" + // actor
      "0000019123456789" + // expiry
      "027731" + // write id
      "0a746578742f706c61696e" + // content type
      "01" + // one recent write follows: its timestamp and its hashes
      "0001234567890abc" +
      "60c5590f72eef292346d78b9" +
      "6869" + // value
      "90db569c"; // checksum
    const { bytes: encoded } = newLwwRecord(KEY, { ...sample, expiresAt: 0x19123456789 });
    expect(Buffer.from(encoded).toString("hex")).toBe(stored);
    expect(decodeRecord(KEY, Buffer.from(stored, "hex"))).toMatchObject({ kind: "record" });
  });

  test("in the old format 1 is readable, and is rewritten in format 2 when write ids are added", () => {
    const stored =
      "010102" + // format, mode, flags
      "0001234567890abc" + // timestamp
      "00112233445566778899aabb" + // actor
      "027731" + // write id
      "0a746578742f706c61696e" + // content type
      "6869" + // value
      "b7b0527a"; // checksum
    const old = decodeRecord(KEY, Buffer.from(stored, "hex"));
    if (old.kind !== "record" || old.mode !== "lww") throw new Error("expected an lww record");
    expect(plain(old.version)).toEqual(plain(sample));
    expect(old.recent.byteLength).toBe(0);
    const { recent } = newLwwRecord(KEY, sample);
    const rewritten = withRecent(KEY, old, recent);
    expect(Buffer.from(rewritten.bytes)).toEqual(Buffer.from(newLwwRecord(KEY, sample).bytes));
  });

  test("keeps its version when its recent writes are replaced", async () => {
    await forAll([recordKeys, version, version], (key, one, other) => {
      const changed = withRecent(key, newLwwRecord(key, one), newLwwRecord(key, other).recent);
      const record = decodeRecord(key, changed.bytes);
      expect(record.kind === "record" && record.versions.map(plain)).toEqual([plain(one)]);
      expect(record.kind === "record" && [...record.recent]).toEqual([
        ...newLwwRecord(key, other).recent,
      ]);
    });
  });

  test("adds at most RECORD_OVERHEAD_BYTES_MAX to its value", async () => {
    await forAll([version], (sample) => {
      const overhead =
        newLwwRecord(KEY, sample).bytes.byteLength - (sample.content?.value.byteLength ?? 0);
      expect(overhead).toBeLessThanOrEqual(RECORD_OVERHEAD_BYTES_MAX);
    });
    const longest: Version = {
      timestamp: 1 as HlcTimestamp,
      actor: parseActorId("f".repeat(24)),
      writeId: parseWriteId("w".repeat(64)),
      content: {
        value: new Uint8Array(1_048_576),
        contentType: "t".repeat(255),
        contentEncoding: "e".repeat(255),
      },
      expiresAt: 1,
    };
    const { byteLength } = encodeRecord(KEY, longest, new Uint8Array(16 * 20)).bytes;
    // Fixed fields and checksum + write id + content type + encoding + expiry + the count of recent
    // writes + 16 of them + value.
    expect(byteLength).toBe(27 + 65 + 256 + 256 + 8 + 1 + 16 * 20 + 1_048_576);
    expect(byteLength - 1_048_576).toBeLessThanOrEqual(RECORD_OVERHEAD_BYTES_MAX);
  });
});

describe("digests", () => {
  test("are equal for a record and its copy, and differ when anything in the record does", async () => {
    await forAll([version, version], (one, other) => {
      const record = newLwwRecord(KEY, one);
      const copy = decodeRecord(KEY, Uint8Array.from(record.bytes));
      expect(copy.kind === "record" && digestOf(copy)).toBe(digestOf(record));
      for (const differing of [
        newLwwRecord(KEY, other),
        withRecent(KEY, record, Uint8Array.of()),
      ]) {
        const same = compareBytes(differing.bytes, record.bytes) === 0;
        expect(digestOf(differing) === digestOf(record)).toBe(same);
      }
    });
  });

  test("distinguish an absent key from any record", async () => {
    expect(digestOf(undefined)).toBe(NO_RECORD);
    await forAll([version], (sample) =>
      expect(digestOf(newLwwRecord(KEY, sample))).not.toBe(NO_RECORD),
    );
  });
});

describe("corruption detection", () => {
  test("detects every single-bit flip in a small record", async () => {
    const small = fc.record({ value: bytes({ maxLength: 8 }), version });
    await forAll(
      [recordKeys, small],
      (key, { value, version: sample }) => {
        const content = sample.content && { ...sample.content, value };
        const { bytes: encoded } = newLwwRecord(key, { ...sample, content });
        const missed = bitsOf(encoded).filter(
          (bit) => decodeRecord(key, withBitFlipped(encoded, bit)).kind !== "damaged",
        );
        expect(missed).toEqual([]);
      },
      60,
    );
  });

  test("detects 2,000 random single-bit flips in a 256 KiB value", async () => {
    const value = Uint8Array.from({ length: 256 * 1024 }, (_, i) => (i * 31) ^ (i >> 8));
    const sample: Version = {
      timestamp: 1 as HlcTimestamp,
      actor: parseActorId("a".repeat(24)),
      writeId: parseWriteId("w"),
      content: { value, contentType: undefined, contentEncoding: undefined },
      expiresAt: undefined,
    };
    const encoded = Uint8Array.from(newLwwRecord(KEY, sample).bytes);
    await forAll(
      [fc.nat(encoded.byteLength * 8 - 1)],
      (bit) => {
        const at = bit >> 3;
        const mask = 1 << (bit & 7);
        encoded[at] = (encoded[at] ?? 0) ^ mask;
        const { kind } = decodeRecord(KEY, encoded);
        encoded[at] = (encoded[at] ?? 0) ^ mask;
        expect(kind).toBe("damaged");
      },
      2_000,
    );
    expect(decodeRecord(KEY, encoded).kind).toBe("record");
  });

  test("detects a burst error of up to 32 bits", async () => {
    const burst = fc.tuple(fc.nat(), fc.integer({ min: 1, max: 0xffffffff }));
    await forAll(
      [recordKeys, version, burst],
      (key, sample, [place, bits]) => {
        const damaged = Uint8Array.from(newLwwRecord(key, sample).bytes);
        const at = place % (damaged.byteLength - 3);
        for (const shift of [24, 16, 8, 0]) {
          const i = at + 3 - shift / 8;
          damaged[i] = (damaged[i] ?? 0) ^ ((bits >>> shift) & 255);
        }
        expect(decodeRecord(key, damaged).kind).toBe("damaged");
      },
      1_000,
    );
  });

  test("detects a record stored under the wrong key", async () => {
    await forAll([recordKeys, recordKeys, version], (key, other, sample) => {
      fc.pre(compareBytes(key, other) !== 0);
      expect(decodeRecord(other, newLwwRecord(key, sample).bytes)).toEqual({
        kind: "damaged",
        reason: "checksum",
      });
    });
  });

  test("detects a single-bit flip in the key", async () => {
    await forAll(
      [recordKeys, version],
      (key, sample) => {
        const { bytes: encoded } = newLwwRecord(key, sample);
        const missed = bitsOf(key.subarray(0, 64)).filter((bit) => {
          const other = withBitFlipped(key, bit) as RecordKey;
          return decodeRecord(other, encoded).kind !== "damaged";
        });
        expect(missed).toEqual([]);
      },
      60,
    );
  });

  test("detects truncation and extra bytes", async () => {
    await forAll(
      [recordKeys, version, bytes({ minLength: 1, maxLength: 8 })],
      (key, sample, tail) => {
        const { bytes: encoded } = newLwwRecord(key, sample);
        const missed = Array.from(encoded.keys()).filter(
          (length) => decodeRecord(key, encoded.subarray(0, length)).kind !== "damaged",
        );
        expect(missed).toEqual([]);
        const longer = Uint8Array.from([...encoded, ...tail]);
        expect(decodeRecord(key, longer).kind).toBe("damaged");
        const shifted = Uint8Array.from([...tail, ...encoded]);
        expect(decodeRecord(key, shifted).kind).toBe("damaged");
      },
    );
  });

  test("reports arbitrary bytes as damaged without throwing", async () => {
    await forAll([recordKeys, bytes({ maxLength: 60 })], (key, sample) =>
      expect(decodeRecord(key, sample).kind).toBe("damaged"),
    );
  });

  test("with a valid checksum, accepts exactly the records that the format allows", async () => {
    // Format, mode, flags, the timestamp's second byte (0x20 makes it 2^53 or more), and the rest of
    // the timestamp and the actor id.
    const head = fc.tuple(
      fc.constantFrom(1, 1, 1, 2, 2, 2, 3),
      fc.constantFrom(1, 1, 1, 1, 1, 1, 200),
      fc.nat(16).map((flags) => (flags === 16 ? 128 : flags)),
      fc.constantFrom(0, 0, 0, 0x1f, 0x1f, 0x20),
      bytes({ minLength: 18, maxLength: 18 }),
    );
    const length = fc.oneof(
      { weight: 9, arbitrary: fc.nat(4) },
      { weight: 1, arbitrary: fc.nat(255) },
    );
    const texts = fc.array(length, { maxLength: 20, size: "max" });
    const seen = { record: 0, damaged: 0, newer: 0 };
    await forAll(
      [recordKeys, head, texts],
      (key, [format, mode, flags, high, fixed], tail) => {
        const body = Uint8Array.from([format, mode, flags, 0, high, ...fixed, ...tail]);
        const found = decodeRecord(key, withChecksum(key, body));
        const [first = 0, second = 0] = tail;
        const isExpirySafe = (flags & 8) === 0 || (first === 0 && second < 0x20);
        const hasSafeIntegers = high < 0x20 && isExpirySafe;
        const allowed =
          format < 3 && mode === 1 && hasSafeIntegers && isTailComplete(format, flags, tail);
        const unknownFlags = flags & ~(format === 1 ? 7 : 15);
        const isNewer = format > 2 || mode !== 1 || unknownFlags !== 0;
        const refused = isNewer ? "newer" : "damaged";
        expect(found.kind).toBe(allowed ? "record" : refused);
        expect(found.kind === "damaged" ? found.reason : "format").toBe("format");
        const version = found.kind === "record" ? found.versions[0] : undefined;
        expect(version?.content === undefined).toBe(!allowed || (flags & 1) === 1);
        seen[found.kind] += 1;
      },
      4_000,
    );
    expect(Math.min(seen.record, seen.damaged, seen.newer)).toBeGreaterThan(100);
  });

  const damaged = { kind: "damaged", reason: "format" };
  const newer = { kind: "newer" };
  test.each([
    // The second column overwrites the first bytes of a valid tombstone. Undefined appends a byte instead.
    ["an unknown format is attributed to a newer release", [3, 1, 0], newer],
    ["an unknown mode is attributed to a newer release", [2, 200, 0], newer],
    ["an unknown flag is attributed to a newer release", [2, 1, 128], newer],
    ["a timestamp of 2^53 is malformed", [2, 1, 0, 0, 0x20, 0, 0, 0, 0, 0, 0], damaged],
    ["a tombstone with bytes after it is malformed", undefined, damaged],
  ])("with a valid checksum, %s", (_, head, verdict) => {
    const { bytes: encoded } = newLwwRecord(KEY, {
      timestamp: 1 as HlcTimestamp,
      actor: parseActorId("a".repeat(24)),
      writeId: parseWriteId("w"),
      content: undefined,
      expiresAt: undefined,
    });
    const body = encoded.subarray(0, encoded.byteLength - 4);
    const wrong =
      head === undefined
        ? Uint8Array.from([...body, 0])
        : Uint8Array.from([...head, ...body.subarray(head.length)]);
    expect(decodeRecord(KEY, withChecksum(KEY, body)).kind).toBe("record");
    expect(decodeRecord(KEY, withChecksum(KEY, wrong))).toEqual(verdict);
    // Under another key the checksum fails, so the record counts as damaged rather than newer.
    expect(
      decodeRecord(
        recordKey(parseBucketName("default"), parseKey(utf8("other"))),
        withChecksum(KEY, wrong),
      ).kind,
    ).toBe("damaged");
  });
});
