import { bench, describe } from "vitest";
import { ByteWriter } from "../../src/core/encoding/codec.ts";
import { decodeRequest, encodeRequest } from "../../src/core/messages/request.ts";
import type { PeerRequest } from "../../src/core/messages/request.ts";
import { encodeRecord } from "../../src/core/version/lww/lww-record.ts";
import { decodeRecord } from "../../src/core/version/record.ts";
import { keyOf, VALUE_SIZES, writeAt } from "./records.ts";

const KEY = keyOf("key00001234");
const ENVELOPE = { epoch: { number: 1, hash: 7 }, configVersion: 1, remainingMs: 2_000 };

describe.each(VALUE_SIZES)("a record of %i bytes", (valueBytes) => {
  const { version, recent } = writeAt(1, { valueBytes });
  const { bytes } = encodeRecord(KEY, version, recent);
  bench("is encoded, with its checksum", () => {
    encodeRecord(KEY, version, recent);
  });
  bench("is checked and decoded as far as a merge needs", () => {
    decodeRecord(KEY, bytes);
  });
  bench("is decoded whole", () => {
    const record = decodeRecord(KEY, bytes);
    if (record.kind !== "record" || record.versions.length === 0) throw new Error("a whole record");
  });
});

describe("a request between nodes", () => {
  const { version, recent } = writeAt(1);
  const write: PeerRequest = {
    kind: "write",
    key: KEY,
    record: encodeRecord(KEY, version, recent),
    durability: "sync",
  };
  const writer = new ByteWriter();
  encodeRequest(writer, ENVELOPE, write);
  const payload = Uint8Array.from(writer.written());
  bench("a write of 100 bytes is encoded", () => {
    writer.clear();
    encodeRequest(writer, ENVELOPE, write);
  });
  bench("a write of 100 bytes is decoded", () => {
    decodeRequest(payload);
  });
  bench("a read is encoded", () => {
    writer.clear();
    encodeRequest(writer, ENVELOPE, { kind: "read", key: KEY });
  });
});
