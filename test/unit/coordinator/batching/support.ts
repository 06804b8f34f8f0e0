import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import type { BatchItem, BatchResult } from "../../../../src/ports/operations.ts";
import { valueOf, writeIdOf } from "../../../support/virtual/virtual-cluster.ts";

export function get(key: string): Extract<BatchItem, { kind: "read" }> {
  return { kind: "read", bucket: DEFAULT_BUCKET, key: parseKey(utf8(key)), r: undefined };
}

export function put(
  key: string,
  value: string | Uint8Array,
  writeId?: string,
): Extract<BatchItem, { kind: "write" }> {
  const bytes = typeof value === "string" ? utf8(value) : value;
  return {
    kind: "write",
    bucket: DEFAULT_BUCKET,
    key: parseKey(utf8(key)),
    content: { value: bytes, contentType: undefined, contentEncoding: undefined },
    w: undefined,
    durability: undefined,
    ttlSeconds: undefined,
    writeId: writeId === undefined ? undefined : writeIdOf(writeId),
    attempt: 1,
  };
}

/** The value that was read, the id of the write, or the code and outcome of the error. */
export function summaryOf(result: BatchResult): unknown {
  if (result.kind === "failed") return [result.error.code, result.error.outcome];
  return result.kind === "read" ? valueOf(result.result) : result.result.version.writeId;
}
