// The format of the write-ahead log and the manifest: `doc/log_format.md` and `db/write_batch.cc` in google/leveldb.
// The node reads these files itself, for example to verify and salvage them, since LevelDB skips some damage silently.
import { open, type FileHandle } from "node:fs/promises";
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
    return await readOpenLog(file, visit);
  } finally {
    await file.close();
  }
}

/** As {@link readLog}, for a file that may have been deleted since it was opened. */
export async function readOpenLog(
  file: FileHandle,
  visit: (record: LogRecord) => void,
): Promise<number> {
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
}

interface ReadState {
  /** Of a record that continues in the next block. */
  fragments: Buffer[];
  isAfterGap: boolean;
}

/** Updates `state`, which carries an unfinished record and the gap flag to the next block. */
function* recordsEndingIn(block: Buffer, offset: number, state: ReadState): Generator<LogRecord> {
  for (let start = 0, end = 0; start + HEADER_BYTES <= block.length; start = end) {
    const isIntact = isIntactAt(block, start);
    end = isIntact ? statedEnd(block, start) : endOfDamaged(block, start);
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

function statedEnd(block: Buffer, start: number): number {
  return start + HEADER_BYTES + block.readUInt16LE(start + 4);
}

function hasHeaderAt(block: Buffer, start: number): boolean {
  const type = block[start + HEADER_BYTES - 1] ?? 0;
  return type >= FULL && type <= LAST;
}

/** The checksum covers the type, which is the header's last byte, and the payload, but not the length. */
function matchesChecksum(block: Buffer, start: number, end: number): boolean {
  return (
    end <= block.length &&
    block.readUInt32LE(start) === maskedCrc32c(block, start + HEADER_BYTES - 1, end)
  );
}

function isIntactAt(block: Buffer, start: number): boolean {
  return hasHeaderAt(block, start) && matchesChecksum(block, start, statedEnd(block, start));
}

/**
 * Where to continue after a damaged fragment. A wrong length would skip intact records, or lead into a user's value,
 * which may look like a record. If the length is what is damaged, the checksum finds the true end. Otherwise the length
 * counts only if it leads straight to an intact fragment, and else the rest of the block is skipped, as LevelDB does.
 */
function endOfDamaged(block: Buffer, start: number): number {
  for (let end = start + HEADER_BYTES; end <= block.length; end++) {
    const isBoundary = end + HEADER_BYTES > block.length || isIntactAt(block, end);
    if (isBoundary && matchesChecksum(block, start, end)) return end;
  }
  const end = statedEnd(block, start);
  return isIntactAt(block, end) ? end : block.length;
}

/** The sequence number of the last entry in a record of the write-ahead log. */
export function lastSequenceOf(batch: Buffer): number {
  return Number(batch.readBigUInt64LE(0)) + batch.readUInt32LE(8) - 1;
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
