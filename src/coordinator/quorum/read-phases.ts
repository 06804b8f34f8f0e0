import { equalBytes } from "../../core/encoding/bytes.ts";
import { crc32 } from "../../core/encoding/hash.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt, type OnGroupResponse } from "../../core/response.ts";
import type { Phase } from "../engine/phase.ts";

export type Found = ReadResponse | DigestResponse;
export type ReadPhase = Phase<RecordKey, Found>;

/** Ends a read with `smallOnly` whose record is large. */
export class LargeRecord extends Error {}

/** In a response for several keys, a replica sends a digest in place of a large record. These phases keep it. */
const SMALL_FETCH: ReadPhase = {
  name: "read",
  setsHedgingDelay: true,
  splitsWhenOverdue: true,
  keepsOrder: true,
  sendMany: ({ deadline, isDigest, replica, span }, keys, onResponse) =>
    readDistinct(keys, onResponse, (distinct, respond) =>
      replica[isDigest ? "digestMany" : "readMany"](distinct, deadline, respond, span),
    ),
};
const FETCH: ReadPhase = {
  ...SMALL_FETCH,
  send: ({ deadline, isDigest, replica, span }, key, onResponse) =>
    isDigest
      ? replica.digest(key, deadline, onResponse, span)
      : replica.read(key, deadline, onResponse, span),
  omitsValue: (found) => "digest" in found,
};
const SMALL_READ: ReadPhase = { ...SMALL_FETCH, keepsOrder: false, usesDigests: true };
const READ: ReadPhase = { ...FETCH, keepsOrder: false, usesDigests: true };

/** The record from the cheapest replica, and digests from the rest of the quorum. */
export function readPhase(smallOnly = false): ReadPhase {
  return smallOnly ? SMALL_READ : READ;
}

/** The record from every replica that is contacted, in the given order. */
export function fetchPhase(smallOnly = false): ReadPhase {
  return smallOnly ? SMALL_FETCH : FETCH;
}

/**
 * Sends a read message with each key only once, and gives all reads of a key the same response.
 *
 * Only the reads of one message share a response. A read that joined a message already in flight could miss a write
 * that was acknowledged before the read began.
 */
function readDistinct<T>(
  keys: readonly RecordKey[],
  onResponse: OnGroupResponse<T>,
  send: (keys: readonly RecordKey[], onResponse: OnGroupResponse<T>) => void,
): void {
  const distinct: RecordKey[] = [];
  const indexByHash = new Map<number, number>();
  const indexes = keys.map((key) => {
    // A small integer is a much cheaper map key than a string. After a collision, a key may merely be read twice.
    const hash = crc32(key) >>> 2;
    const at = indexByHash.get(hash) ?? distinct.length;
    const other = distinct[at];
    if (other !== undefined && equalBytes(other, key)) return at;
    indexByHash.set(hash, distinct.length);
    return distinct.push(key) - 1;
  });
  if (distinct.length === keys.length) return send(keys, onResponse);
  send(distinct, (response) => {
    if (response.kind !== "ok") return onResponse(response);
    onResponse({ kind: "ok", value: indexes.map((at) => responseAt(response, at)) });
  });
}
