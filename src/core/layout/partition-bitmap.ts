import type { ByteWriter } from "../encoding/codec.ts";
import { PARTITION_COUNT } from "../partition.ts";

// A set of partitions on the wire: one bit for each, starting with the lowest bit of the first byte.

export const BITMAP_BYTES = PARTITION_COUNT / 8;

export function writePartitionBitmap(writer: ByteWriter, partitions: Iterable<number>): void {
  const bitmap = new Uint8Array(BITMAP_BYTES);
  for (const partition of partitions) {
    bitmap[partition >> 3] = (bitmap[partition >> 3] ?? 0) | (1 << (partition & 7));
  }
  writer.bytes(bitmap);
}

/** In ascending order. */
export function partitionsInBitmap(bitmap: Uint8Array): readonly number[] {
  const partitions: number[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    if (((bitmap[partition >> 3] ?? 0) >> (partition & 7)) & 1) partitions.push(partition);
  }
  return partitions;
}
