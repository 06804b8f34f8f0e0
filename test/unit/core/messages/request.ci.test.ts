// A request between nodes consists of its kind, an envelope (layout epoch and remaining timeout) and a
// body. `message`, `envelope`, `write` and `queryRequest` are generators of random values.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { hex, latin1Text, utf8 } from "../../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseActorId, parseBucketName, parseKey, parseWriteId } from "../../../../src/core/ids.ts";
import { encodeReadResponse } from "../../../../src/core/messages/response.ts";
import { encodeSequencerRequest } from "../../../../src/core/messages/sequencer.ts";
import {
  decodeRequest,
  payloadBytesMax,
  type PeerRequest,
} from "../../../../src/core/messages/request.ts";
import { recordKey, type RecordKey } from "../../../../src/core/record-key.ts";
import { INCREMENT_WINDOW_BYTES_MAX } from "../../../../src/core/version/strong/increment-window.ts";
import { RECENT_ENTRY_BYTES, RECENT_MAX } from "../../../../src/core/version/recent-writes.ts";
import { encodeRecord } from "../../../../src/core/version/lww/lww-record.ts";
import type { Version } from "../../../../src/core/version/version.ts";
import { NO_WRITE } from "../../../../src/core/messages/transaction-step.ts";
import { bitsOf, bytes, withBitFlipped } from "../support/arbitraries.ts";
import { forAll } from "../support/for-all.ts";
import {
  envelope,
  ENVELOPE,
  write,
  queryRequest,
  message,
  encoded,
  requestBytes,
  plain,
  tryDecode,
  truncationsOf,
  readOf,
} from "./support.ts";
import type { Envelope } from "../../../../src/core/messages/envelope.ts";

describe("peer requests", () => {
  test("of every kind round-trip through the wire format", async () => {
    await forAll(
      [message],
      (sent) => {
        // `plain` converts bytes to hex for comparison.
        expect(plain(decodeRequest(requestBytes(sent)))).toEqual(plain(sent));
      },
      500,
    );
  });

  test.each([
    ["read", '{"ifMatch":[]}'],
    ["repair", '{"ifMatch":["\\"none\\""]}'],
  ] as const)(
    "for a %s in a strong bucket carry the dummy condition %s, as the previous release expects",
    (action, expected) => {
      const key = recordKey(parseBucketName("b"), parseKey(utf8("k")));
      const forward = { action, key, write: NO_WRITE, w: 2 };
      expect(latin1Text(encoded((writer) => encodeSequencerRequest(writer, forward)))).toContain(
        expected,
      );
    },
  );

  test("carry their remaining timeout rounded up to whole milliseconds, and never negative", async () => {
    const remaining = fc.double({ min: -1_000, max: 30_000, noNaN: true });
    await forAll([message, remaining], ({ envelope: header, request }, remainingMs) => {
      const payload = requestBytes({ envelope: { ...header, remainingMs }, request });
      const decoded = decodeRequest(payload).envelope.remainingMs;
      expect(decoded).toBe(remainingMs <= 0 ? 0 : Math.ceil(remainingMs));
    });
  });

  test("are rejected if truncated or followed by an extra byte", async () => {
    await forAll([message, fc.nat(255)], (sent, extraByte) => {
      const payload = requestBytes(sent);
      // `tryDecode` returns undefined on a DecodeError.
      const accepted = truncationsOf(payload).filter((truncated) =>
        tryDecode(() => decodeRequest(truncated)),
      );
      expect(accepted).toEqual([]);
      expect(
        tryDecode(() => decodeRequest(Uint8Array.from([...payload, extraByte]))),
      ).toBeUndefined();
    });
  });

  test("arbitrary bytes either throw DecodeError or re-encode to themselves", async () => {
    // Bytes that resemble a request: a kind, a header, a key length and the start of a record key.
    const almostValid = fc
      .tuple(
        fc.nat(0x20),
        bytes({ minLength: 16, maxLength: 16 }),
        fc.nat(60),
        bytes({ maxLength: 60 }),
      )
      .map(([kind, header, length, rest]) =>
        Uint8Array.from([kind, ...header, 0, length, 0x72, 0, ...rest]),
      );
    await forAll(
      [fc.oneof(bytes({ maxLength: 80 }), almostValid)],
      (payload) => {
        const decoded = tryDecode(() => decodeRequest(payload));
        const again = decoded === undefined ? payload : requestBytes(decoded);
        expect(hex(again)).toBe(hex(payload));
      },
      2_000,
    );
  });

  // The record's checksum does not cover the envelope. TCP's does, and a wrong epoch is rejected.
  test("a write fails to decode if any bit is flipped, except in its epoch or timeout", async () => {
    await forAll(
      [envelope, write],
      (header, request) => {
        const sent = { envelope: header, request };
        const payload = requestBytes(sent);
        const decoded = bitsOf(payload).map((bit) =>
          tryDecode(() => decodeRequest(withBitFlipped(payload, bit))),
        );
        // A flip outside the envelope fails to decode. A flip inside it leaves the rest of the request
        // intact.
        const ofEnvelope = decoded.splice(ENVELOPE.start * 8, ENVELOPE.byteLength * 8);
        expect(decoded.filter((it) => it !== undefined)).toEqual([]);
        const requests = ofEnvelope.map((it) => it && plain({ ...it, envelope: header }));
        expect(requests).toEqual(ofEnvelope.map(() => plain(sent)));
      },
      25,
    );
  });

  test("one flipped bit never turns a read, digest or timestamp query into another kind of request", async () => {
    await forAll(
      [envelope, queryRequest],
      (header, request) => {
        const payload = requestBytes({ envelope: header, request });
        const flips = bitsOf(payload).map((bit) => withBitFlipped(payload, bit));
        const accepted = flips.flatMap((flipped) => {
          const decoded = tryDecode(() => decodeRequest(flipped));
          return decoded === undefined ? [] : [{ flipped, arrived: decoded }];
        });
        expect(accepted.length).toBeGreaterThanOrEqual(ENVELOPE.byteLength * 8);
        for (const { flipped, arrived: decoded } of accepted) {
          expect(decoded.request.kind).toBe(request.kind);
          expect(hex(requestBytes(decoded))).toBe(hex(flipped));
        }
      },
      25,
    );
  });
});

describe("the size limit of a peer message (payloadBytesMax)", () => {
  const VALUE_BYTES = 1_048_576;
  const key: RecordKey = recordKey(parseBucketName("b".repeat(63)), parseKey(new Uint8Array(1024)));
  const longest: Version = {
    timestamp: Number.MAX_SAFE_INTEGER as HlcTimestamp,
    actor: parseActorId("f".repeat(24)),
    writeId: parseWriteId("w".repeat(64)),
    content: {
      value: new Uint8Array(VALUE_BYTES),
      contentType: "t".repeat(255),
      contentEncoding: "e".repeat(255),
    },
    expiresAt: Number.MAX_SAFE_INTEGER,
  };
  const record = encodeRecord(key, longest, new Uint8Array(RECENT_MAX * RECENT_ENTRY_BYTES));
  // A marker, the trace id, the span id, and the trace state with its length.
  const TRACE_BYTES = 1 + 16 + 8 + 2 + 512;
  const largest: Envelope = {
    trace: { traceId: "a".repeat(32), spanId: "b".repeat(16), state: "s".repeat(512) },
    epoch: { number: 0xffffffff, hash: 0xffffffff },
    remainingMs: 0xffffffff,
  };

  test("covers the largest request: a 63-character bucket, a 1,024-byte key and a 1 MiB value", () => {
    const request: PeerRequest = { kind: "write", key, record, durability: "sync" };
    const payload = requestBytes({ envelope: largest, request });
    // Trace + request kind + envelope + key length + (record key) + (record overhead) + value.
    expect(payload.byteLength).toBe(
      TRACE_BYTES +
        1 +
        12 +
        2 +
        (3 + 63 + 1 + 1024) +
        (27 + 65 + 256 + 256 + 8 + 1 + 16 * 20) +
        VALUE_BYTES,
    );
    expect(payload.byteLength).toBeLessThanOrEqual(payloadBytesMax(VALUE_BYTES));
    expect(decodeRequest(payload).request.kind).toBe("write");
    expect(decodeRequest(payload).envelope).toEqual(largest);
  });

  test("covers the response that returns the largest record", () => {
    const payload = encoded((w) => encodeReadResponse(w, readOf(record)));
    expect(payload.byteLength).toBeLessThanOrEqual(payloadBytesMax(VALUE_BYTES));
  });

  test("grows with the value limit, and leaves no more slack than a counter's write ids plus 1 KiB", () => {
    const request: PeerRequest = { kind: "write", key, record, durability: "sync" };
    const { byteLength } = requestBytes({ envelope: largest, request });
    expect(payloadBytesMax(VALUE_BYTES) - byteLength).toBeLessThan(
      INCREMENT_WINDOW_BYTES_MAX + 1024,
    );
    expect(payloadBytesMax(2 * VALUE_BYTES) - payloadBytesMax(VALUE_BYTES)).toBe(VALUE_BYTES);
  });
});
