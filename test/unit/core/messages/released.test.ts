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
import { parseRecordKey } from "../../../../src/core/record-key.ts";
import type { RecordKey } from "../../../../src/core/record-key.ts";
import { encoded, requestBytes } from "./support.ts";

/**
 * What three nodes of version 0.1.0 said to each other: the kind of each message, its bytes, and for an answer the key or
 * the listing that was asked for. Its `decodeRequest` and `decode…Answer` wrote their arguments to this file while clients
 * used buckets of all three modes, and some messages of each kind were kept.
 */
const RECORDED = readFileSync(
  join(import.meta.dirname, "../../../released/messages.jsonl"),
  "utf8",
);
type Recorded = readonly [kind: string, message: string, asked?: string];
const MESSAGES = RECORDED.trimEnd()
  .split("\n")
  .map((line) => JSON.parse(line) as Recorded);

/** Understands a message, and says the same again. */
function repeated(kind: string, message: Uint8Array, asked: Uint8Array): Uint8Array {
  const key = (): RecordKey => {
    const parsed = parseRecordKey(asked);
    if (parsed === undefined) throw new Error("no record key");
    return parsed;
  };
  switch (kind) {
    case "request":
      return requestBytes(decodeRequest(message));
    case "digest":
      return encoded((writer) => encodeDigestResponse(writer, decodeDigestResponse(message)));
    case "learn":
      return encoded((writer) =>
        encodeTimestampQueryResponse(writer, decodeTimestampQueryResponse(message)),
      );
    case "list": {
      const list = decodeList(new ByteReader(asked), "all");
      return encoded((writer) => encodeListResponse(writer, decodeListResponse(message, list)));
    }
    case "mint":
      return encoded((writer) =>
        encodeSequencerResponse(writer, decodeSequencerResponse(message, key())),
      );
    case "read":
      return encoded((writer) => encodeReadResponse(writer, decodeReadResponse(message, key())));
    case "vote":
      return encoded((writer) => encodeVoteResponse(writer, decodeVoteResponse(message, key())));
    case "write":
      return encoded((writer) => encodeWriteResponse(writer, decodeWriteResponse(message)));
    default:
      throw new Error(`unknown kind ${kind}`);
  }
}

test("nodes of the released version are understood, and understand the answer (protocol 9)", () => {
  expect(new Set(MESSAGES.map(([kind]) => kind)).size).toBe(8);
  for (const [kind, message, asked = ""] of MESSAGES) {
    const again = repeated(kind, Buffer.from(message, "base64"), Buffer.from(asked, "base64"));
    expect([kind, base64(again)]).toEqual([kind, message]);
  }
});
