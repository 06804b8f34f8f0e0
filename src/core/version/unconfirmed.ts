import { concatBytes } from "../encoding/bytes.ts";
import type { RecordKey } from "../record-key.ts";
import { decodeRecord, type DamagedRecord, type KvRecord, type NewerRecord } from "./record.ts";

/**
 * A write to a key whose stored record is corrupt. It is durable, but the replica serves no reads from it until it has
 * been merged with the records of a quorum of peers, because the corrupt record may have been newer.
 *
 * On disk it is the record prefixed with a byte that no record starts with. The flag is thus stored atomically with the
 * record, and code that knows only records treats it as corrupt.
 */
export interface UnconfirmedRecord {
  readonly kind: "unconfirmed";
  readonly record: KvRecord;
}

const MARK = 0xff;

export function unconfirmedBytes({ bytes }: KvRecord): Uint8Array {
  return concatBytes([Uint8Array.of(MARK), bytes]);
}

/** Decodes what a replica has stored under a key. */
export function decodeStored(
  key: RecordKey,
  bytes: Uint8Array,
): KvRecord | UnconfirmedRecord | DamagedRecord | NewerRecord {
  if (bytes[0] !== MARK) return decodeRecord(key, bytes);
  const record = decodeRecord(key, bytes.subarray(1));
  return record.kind === "record" ? { kind: "unconfirmed", record } : record;
}
