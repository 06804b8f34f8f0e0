import { CHECKSUM_BYTES } from "../encoding/checksum.ts";
import { u32At } from "../encoding/codec.ts";
import { crc32OfText, hash32, mix32 } from "../encoding/hash.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import type { MetadataRecord } from "../version/metadata-record.ts";
import type { KvRecord } from "../version/record.ts";
import { timestampOfBallot } from "../version/strong/ballot.ts";

/** The hash of an absent record, and of no other. */
export const NO_HASH = 0;

/**
 * What a record contributes to its Merkle tree, as a signed 32-bit integer. It is stored and compared between nodes, so
 * it must never change.
 *
 * A `strong` record is a Paxos register, whose accepted ballot identifies its value. Its promised ballot is left out,
 * because replicas with the same value may differ in it. Any other record is identified by the CRC at its end. If its
 * value is stored separately, the metadata has that CRC, so the hash is the same without reading the value.
 */
export function recordHash(key: RecordKey, stored: KvRecord | MetadataRecord | undefined): number {
  if (stored === undefined) return NO_HASH;
  const record = stored.kind === "metadata" ? stored.record : stored;
  if (record.mode === "strong") {
    return record.isEmpty ? NO_HASH : combine(hash32(key), crc32OfText(record.accepted));
  }
  const tail = stored.kind === "metadata" ? stored.checksum : stored.bytes;
  return combine(mix32(u32At(tail, tail.length - CHECKSUM_BYTES)), record.timestamp);
}

/** When the record last changed in a way that its hash reflects. */
export function changedAt(record: KvRecord): HlcTimestamp {
  return record.mode === "strong" ? timestampOfBallot(record.accepted) : record.timestamp;
}

/**
 * CRCs are linear: without mixing, the same change to two records could cancel out in an XOR. The result is never
 * {@link NO_HASH}.
 */
function combine(a: number, b: number): number {
  // `| 0` makes it signed, and `|| 1` replaces 0.
  return mix32(a ^ b) | 0 || 1;
}
