import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { base64 } from "../../../../src/core/encoding/bytes.ts";
import { ByteReader } from "../../../../src/core/encoding/codec.ts";
import {
  decodeDigestResponse,
  decodeTimestampQueryResponse,
  decodeListResponse,
  decodeSequencerResponse,
  decodeReadResponse,
  decodeVoteResponse,
  decodeWriteResponse,
  encodeDigestResponse,
  encodeTimestampQueryResponse,
  encodeListResponse,
  encodeSequencerResponse,
  encodeReadResponse,
  encodeVoteResponse,
  encodeWriteResponse,
} from "../../../../src/core/messages/response.ts";
import { decodeList } from "../../../../src/core/messages/list.ts";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { parseRecordKey, type RecordKey } from "../../../../src/core/record-key.ts";
import { encoded, requestBytes } from "./support.ts";

/**
 * Messages recorded between three nodes of release 0.1.0 while clients used buckets of all three
 * modes. Each line has the message's kind, its bytes and, for a response, the requested key or
 * listing. That release's decoders logged their arguments, and a sample of each kind was kept.
 */
const RECORDED = readFileSync(
  join(import.meta.dirname, "../../../released/messages.jsonl"),
  "utf8",
);
type Recorded = readonly [kind: string, message: string, requested?: string];
const MESSAGES = RECORDED.trimEnd()
  .split("\n")
  .map((line) => JSON.parse(line) as Recorded);

/** Decodes a message and encodes it again. */
function reencoded(kind: string, message: Uint8Array, requested: Uint8Array): Uint8Array {
  const key = (): RecordKey => {
    const parsed = parseRecordKey(requested);
    if (parsed === undefined) throw new Error("no record key");
    return parsed;
  };
  switch (kind) {
    case "request":
      return requestBytes(decodeRequest(message));
    case "digest":
      return encoded((writer) =>
        encodeDigestResponse(writer, decodeDigestResponse(new ByteReader(message))),
      );
    case "learn":
      return encoded((writer) =>
        encodeTimestampQueryResponse(writer, decodeTimestampQueryResponse(new ByteReader(message))),
      );
    case "list": {
      const list = decodeList(new ByteReader(requested), "all");
      return encoded((writer) => encodeListResponse(writer, decodeListResponse(message, list)));
    }
    case "mint":
      return encoded((writer) =>
        encodeSequencerResponse(writer, decodeSequencerResponse(new ByteReader(message), key())),
      );
    case "read":
      return encoded((writer) =>
        encodeReadResponse(writer, decodeReadResponse(new ByteReader(message), key())),
      );
    case "vote":
      return encoded((writer) =>
        encodeVoteResponse(writer, decodeVoteResponse(new ByteReader(message), key())),
      );
    case "write":
      return encoded((writer) =>
        encodeWriteResponse(writer, decodeWriteResponse(new ByteReader(message))),
      );
    default:
      throw new Error(`unknown kind ${kind}`);
  }
}

test("messages recorded from release 0.1.0 decode and re-encode to the same bytes (protocol 9)", () => {
  expect(new Set(MESSAGES.map(([kind]) => kind)).size).toBe(8);
  for (const [kind, message, requested = ""] of MESSAGES) {
    const again = reencoded(kind, Buffer.from(message, "base64"), Buffer.from(requested, "base64"));
    expect([kind, base64(again)]).toEqual([kind, message]);
  }
});
