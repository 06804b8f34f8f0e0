import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import type { PartitionCount, PartitionCounts } from "../listing/partition-counts.ts";
import { readChecksummed, writeChecksummed } from "./cluster-config.ts";

// The parts of a `list` request and of its response that make it a count. With sizes in bytes:
//
//     request   keysMax, 4 | msMax, 2 | comparesRecords, 1
//     response  CRC-32, 4 | each partition with keys: its number, 2 | keys, 4 | digest, 8 | needsListing, 1

/** The first release whose replicas can count. */
export const COUNT_RELEASE = "0.13.0";
const PARTITION_BYTES = 15;

export interface CountRequest {
  /** The replica stops soon after it has examined this many keys, or has counted for this long. */
  readonly keysMax: number;
  readonly msMax: number;
  /**
   * Set for a `siblings` bucket, where two live records can merge into a deleted one. The digests then cover the
   * records, and not only their keys.
   */
  readonly comparesRecords: boolean;
}

export function encodeCountRequest(writer: ByteWriter, request: CountRequest): void {
  writer.u32(request.keysMax);
  writer.u16(request.msMax);
  writer.u8(request.comparesRecords ? 1 : 0);
}

/** @throws DecodeError */
export function decodeCountRequest(reader: ByteReader): CountRequest {
  const [keysMax, msMax] = [reader.u32(), reader.u16()];
  if (keysMax < 1) throw new DecodeError("invalid page size");
  return { keysMax, msMax, comparesRecords: readFlag(reader) };
}

export function encodeCounts(writer: ByteWriter, counts: PartitionCounts): void {
  const body = new ByteWriter(PARTITION_BYTES * counts.size);
  for (const [partition, { keys, high, low, needsListing }] of counts) {
    body.u16(partition);
    for (const number of [keys, high, low]) body.u32(number);
    body.u8(needsListing ? 1 : 0);
  }
  // With R=1, no other replica would contradict a corrupt count.
  writeChecksummed(writer, body.written());
}

/** @throws DecodeError */
export function decodeCounts(reader: ByteReader): PartitionCounts {
  const body = new ByteReader(readChecksummed(reader));
  const counts = new Map<number, PartitionCount>();
  while (!body.ended) {
    const [partition, keys, high, low] = [body.u16(), body.u32(), body.u32(), body.u32()];
    counts.set(partition, { keys, high, low, needsListing: readFlag(body) });
  }
  return counts;
}

function readFlag(reader: ByteReader): boolean {
  const flag = reader.u8();
  if (flag > 1) throw new DecodeError("invalid flag");
  return flag === 1;
}
