// A write over a corrupt record is stored as "unconfirmed": the lost version may have been newer, so
// the replica must not serve the key until it is repaired from its peers.

import { expect, test } from "vitest";
import { hex, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { decodeRecord } from "../../../../src/core/version/record.ts";
import { decodeStored, unconfirmedBytes } from "../../../../src/core/version/unconfirmed.ts";
import { storageKeyOf, writeOf } from "../../node/support.ts";

const { key, record } = writeOf("k", "some value");

test("decodeStored distinguishes a record that awaits repair ('unconfirmed') from a normal one", () => {
  const unconfirmed = decodeStored(key, unconfirmedBytes(record));
  expect(unconfirmed.kind === "unconfirmed" && hex(unconfirmed.record.bytes)).toBe(
    hex(record.bytes),
  );
  const confirmed = decodeStored(key, record.bytes);
  expect(confirmed.kind === "record" && hex(confirmed.bytes)).toBe(hex(record.bytes));
});

test("decodeRecord reports a record that awaits repair as damaged", () => {
  expect(decodeRecord(key, unconfirmedBytes(record)).kind).toBe("damaged");
});

test("decodeStored detects a flipped bit, a wrong key or truncation in a record that awaits repair", () => {
  const bytes = unconfirmedBytes(record);
  for (let bit = 0; bit < bytes.byteLength * 8; bit++) {
    const flipped = Uint8Array.from(bytes);
    flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    expect(decodeStored(key, flipped).kind).toBe("damaged");
  }
  expect(decodeStored(storageKeyOf("other"), bytes).kind).toBe("damaged");
  expect(decodeStored(key, utf8("")).kind).toBe("damaged");
  expect(decodeStored(key, Uint8Array.of(0xff)).kind).toBe("damaged");
});
