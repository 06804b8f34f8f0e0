import { equalBytes } from "../../core/encoding/bytes.ts";
import { crc32 } from "../../core/encoding/hash.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt, type OnGroupResponse } from "../../core/response.ts";

/**
 * Sends a read message with each key only once, and gives all reads of a key the same response.
 *
 * Only the reads of one message share a response. A read that joined a message already in flight could miss a write
 * that was acknowledged before the read began.
 */
export function readDistinct<T>(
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
