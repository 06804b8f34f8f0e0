// The format of the write-ahead log and the manifest: `doc/log_format.md` and `db/write_batch.cc` in google/leveldb.
// The node reads these files itself, for example to verify and salvage them, since LevelDB skips some damage silently.
import { open } from "node:fs/promises";
import { latin1Text } from "../../../../core/encoding/bytes.ts";
import { ByteReader } from "../../../../core/encoding/codec.ts";
import { maskedCrc32c } from "./crc32c.ts";
import { readAt, type Entry } from "./files.ts";

const BLOCK_BYTES = 32_768;
/** Checksum (4 bytes), length (2) and type (1). */
const HEADER_BYTES = 7;
/** Whole blocks. The manifest of a long run can be too large to read at once. */
const READ_BYTES = 32 * BLOCK_BYTES;
/** Fragment types. A record that crosses blocks is split into FIRST, any number of MIDDLE (3), and LAST. */
const [FULL, FIRST, LAST] = [1, 2, 4];
/** Sequence number (8 bytes) and count (4). */
const BATCH_HEADER_BYTES = 12;

export interface LogRecord {
  readonly payload: Buffer;
  /** The offset in the file at which the record ends. */
  readonly end: number;
  /** Some earlier part of the file is not intact. */
  readonly isAfterGap: boolean;
}

/**
 * Visits the records whose checksums are valid.
 * @returns the size of the file
 */
export async function readLog(path: string, visit: (record: LogRecord) => void): Promise<number> {
  const file = await open(path, "r");
  try {
    const { size } = await file.stat();
    const state: ReadState = { fragments: [], isAfterGap: false };
    for (let offset = 0; offset < size; offset += READ_BYTES) {
      const chunk = await readAt(file, offset, Math.min(READ_BYTES, size - offset));
      for (let at = 0; at < chunk.length; at += BLOCK_BYTES) {
        const block = chunk.subarray(at, at + BLOCK_BYTES);
        for (const record of recordsEndingIn(block, offset + at, state)) visit(record);
      }
    }
    return size;
  } finally {
    await file.close();
  }
}

interface ReadState {
  /** Of a record that continues in the next block. */
  fragments: Buffer[];
  isAfterGap: boolean;
}

/** Updates `state`, which carries an unfinished record and the gap flag to the next block. */
function* recordsEndingIn(block: Buffer, offset: number, state: ReadState): Generator<LogRecord> {
  // If a length is damaged, the following checksums fail until the next block begins.
  for (let start = 0, end = 0; start + HEADER_BYTES <= block.length; start = end) {
    end = start + HEADER_BYTES + block.readUInt16LE(start + 4);
    // The checksum covers the type, which is the header's last byte, and the payload.
    const isIntact =
      end <= block.length &&
      block.readUInt32LE(start) === maskedCrc32c(block, start + HEADER_BYTES - 1, end);
    const type = block[start + HEADER_BYTES - 1];
    const isFirst = type === FULL || type === FIRST;
    const expectsFirst = state.fragments.length === 0;
    // Damage, or a fragment out of sequence: drop the unfinished record. An intact first fragment still begins a new
    // one.
    if (!isIntact || isFirst !== expectsFirst) {
      state.isAfterGap = true;
      state.fragments = [];
      if (!isIntact || !isFirst) continue;
    }
    const fragment = block.subarray(start + HEADER_BYTES, end);
    if (type === FULL) {
      yield { payload: fragment, end: offset + end, isAfterGap: state.isAfterGap };
      continue;
    }
    state.fragments.push(fragment);
    if (type === LAST) {
      const payload = Buffer.concat(state.fragments.splice(0));
      yield { payload, end: offset + end, isAfterGap: state.isAfterGap };
    }
  }
}

/**
 * The entries of a record of the write-ahead log. After the header, each is a type (1: put, 0: delete), a key and, for
 * a put, a value. Both have a varint length before them.
 * @throws DecodeError
 */
export function batchEntries(batch: Buffer): readonly Entry[] {
  const reader = new ByteReader(batch);
  reader.skip(BATCH_HEADER_BYTES);
  const first = Number(batch.readBigUInt64LE(0));
  const entries: Entry[] = [];
  while (!reader.ended) {
    const isPut = reader.u8() === 1;
    const key = latin1Text(reader.bytes(reader.varint()));
    const value = isPut ? reader.bytes(reader.varint()) : undefined;
    entries.push({ key, sequence: first + entries.length, value });
  }
  return entries;
}
