import { assert } from "../assert.ts";
import type { RecordKey } from "../record-key.ts";
import { mergeLww } from "./lww/lww.ts";
import type { KvRecord } from "./record.ts";
import { mergeSiblings } from "./siblings/siblings.ts";
import { mergeStrong } from "./strong/strong.ts";

/**
 * Merges two records of one key, whether the incoming one is from a client write, a read repair or a copy. The merge is
 * commutative, associative and idempotent. It returns one of its arguments, by identity, if the result equals it, so
 * `merge(key, stored, x) === stored` means that there is nothing to write.
 */
export function merge(key: RecordKey, stored: KvRecord | undefined, incoming: KvRecord): KvRecord {
  if (stored === undefined) return incoming;
  if (stored.mode !== incoming.mode) return ofLaterBucket(stored, incoming);
  if (stored.mode === "lww" && incoming.mode === "lww") return mergeLww(key, stored, incoming);
  if (stored.mode === "siblings" && incoming.mode === "siblings") {
    return mergeSiblings(key, stored, incoming);
  }
  assert(stored.mode === "strong" && incoming.mode === "strong", "there are three modes");
  return mergeStrong(key, stored, incoming);
}

/** Modes can differ if a restored data directory has a record of a removed bucket whose name has since been reused. */
function ofLaterBucket(a: KvRecord, b: KvRecord): KvRecord {
  if (a.timestamp === b.timestamp) return a.mode > b.mode ? a : b;
  return a.timestamp > b.timestamp ? a : b;
}
