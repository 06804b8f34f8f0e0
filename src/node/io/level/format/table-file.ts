// The format of a table, from `doc/table_format.md` in google/leveldb:
//
//     data block … │ filter block │ metaindex block │ index block │ footer
//
// Each block is followed by a trailer: its compression type (1 byte; 0: none, 1: Snappy) and a checksum (4) of the
// block and that type. The footer has the handles of the metaindex and the index, padding, and a magic number (8).
// The index lists the data blocks, and the metaindex lists the filter block.
import { readSync } from "node:fs";
import { open, type FileHandle } from "node:fs/promises";
import { latin1Text } from "../../../../core/encoding/bytes.ts";
import { ByteReader, DecodeError } from "../../../../core/encoding/codec.ts";
import { maskedCrc32c } from "./crc32c.ts";
import { orDamage, readAt, type Entry } from "./files.ts";
import { uncompress } from "./snappy.ts";

const FOOTER_BYTES = 48;
const MAGIC = 0xdb4775248b80fb57n;
const TRAILER_BYTES = 5;
/** A stored key ends with its type (1 byte) and its sequence number (7). */
export const KEY_SUFFIX_BYTES = 8;
/** The checksums of one read take about a millisecond, so requests are not held up. */
const READ_BYTES = 512 * 1024;

/** The location of a block in the file, stored as two varints. */
interface BlockHandle {
  readonly offset: number;
  /** Without the trailer. */
  readonly bytes: number;
}

export interface DataBlock extends BlockHandle {
  /**
   * The block's index key without its suffix, as Latin-1 text. The block has no greater key, the next no smaller one.
   */
  readonly limit: string;
}

export interface BlockEntries {
  readonly entries: readonly Entry[];
  /** If false, entries may be missing, out of order or wrong in any field. */
  readonly isIntact: boolean;
}

/** Reads a table and, unlike LevelDB, verifies its checksums. */
export class TableFile {
  readonly blocks: readonly DataBlock[];
  readonly #file: FileHandle;
  readonly #metaindex: BlockHandle;

  private constructor(file: FileHandle, blocks: readonly DataBlock[], metaindex: BlockHandle) {
    this.blocks = blocks;
    this.#file = file;
    this.#metaindex = metaindex;
  }

  /** @throws DecodeError if the footer or the index is damaged */
  static async open(path: string): Promise<TableFile> {
    const file = await open(path, "r");
    try {
      const { size } = await file.stat();
      if (size < FOOTER_BYTES) throw new DecodeError("the file is truncated");
      const footer = await readAt(file, size - FOOTER_BYTES, FOOTER_BYTES);
      const reader = new ByteReader(footer);
      const [metaindex, index] = [handleOf(reader), handleOf(reader)];
      const isFooter =
        footer.readBigUInt64LE(FOOTER_BYTES - 8) === MAGIC &&
        endOf(metaindex) === index.offset &&
        endOf(index) === size - FOOTER_BYTES;
      if (!isFooter) throw new DecodeError("the footer is damaged");
      const blocks = Array.from(pairsOf(await readIntact(file, index)), ([key, value]) => {
        const { offset, bytes } = handleOf(new ByteReader(value));
        return { offset, bytes, limit: key.slice(0, -KEY_SUFFIX_BYTES) };
      });
      return new TableFile(file, blocks, metaindex);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /**
   * Verifies all blocks, including the filter, where one wrong bit hides a key.
   * @param onRead called after each read; the verification ends early if it resolves to false
   * @throws DecodeError
   */
  async verify(onRead: (bytes: number) => Promise<boolean>): Promise<void> {
    const metaindex = pairsOf(await readIntact(this.#file, this.#metaindex));
    const filters = Array.from(metaindex, ([, value]) => handleOf(new ByteReader(value)));
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    let chunk: Buffer = buffer.subarray(0, 0);
    let chunkOffset = 0;
    for (const block of [...this.blocks, ...filters]) {
      if (endOf(block) > chunkOffset + chunk.length) {
        // Report the previous chunk, which is now verified. The first time, it is empty.
        if (!(await onRead(chunk.length))) return;
        chunkOffset = block.offset;
        chunk = await readAt(this.#file, chunkOffset, this.#chunkBytesFrom(block), buffer);
      }
      if (!hasValidChecksum(chunk, block.offset - chunkOffset, block)) throw wrongChecksum(block);
    }
    await onRead(chunk.length);
  }

  /**
   * All entries in order, one block at a time.
   * @throws DecodeError
   */
  async *entries(): AsyncGenerator<readonly Entry[]> {
    let chunk: Buffer = Buffer.alloc(0);
    let chunkOffset = 0;
    for (const block of this.blocks) {
      if (endOf(block) > chunkOffset + chunk.length) {
        chunkOffset = block.offset;
        chunk = await readAt(this.#file, chunkOffset, this.#chunkBytesFrom(block));
      }
      const stored = chunk.subarray(block.offset - chunkOffset, endOf(block) - chunkOffset);
      if (!hasValidChecksum(stored, 0, block)) throw wrongChecksum(block);
      const entries: Entry[] = [];
      for (const [key, value] of pairsOf(stored)) entries.push(entryOf(key, value));
      yield entries;
    }
  }

  /**
   * For a salvage, which keeps what is readable of a damaged database: returns what can be decoded, even if the
   * checksum is wrong. The read blocks the event loop, because the thread pool would cost several times as much, and a
   * node serves nothing during a salvage.
   */
  async read(block: DataBlock): Promise<BlockEntries> {
    const entries: Entry[] = [];
    const decode = (): boolean => {
      const stored = Buffer.alloc(block.bytes + TRAILER_BYTES);
      readSync(this.#file.fd, stored, 0, stored.length, block.offset);
      for (const [key, value] of pairsOf(stored)) entries.push(entryOf(key, value));
      return hasValidChecksum(stored, 0, block);
    };
    // `orDamage` takes a promise, so this turns a throw into a rejection. The entries decoded before it are kept.
    const outcome = await orDamage(Promise.resolve().then(decode));
    return { isIntact: outcome === true, entries };
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** How much to read from this block on: many blocks, up to the metaindex, where they end, and at least this one. */
  #chunkBytesFrom(block: BlockHandle): number {
    const manyBlocks = Math.min(READ_BYTES, this.#metaindex.offset - block.offset);
    return Math.max(manyBlocks, endOf(block) - block.offset);
  }
}

function handleOf(reader: ByteReader): BlockHandle {
  return { offset: reader.varint(), bytes: reader.varint() };
}

function endOf({ offset, bytes }: BlockHandle): number {
  return offset + bytes + TRAILER_BYTES;
}

async function readIntact(file: FileHandle, block: BlockHandle): Promise<Buffer> {
  const stored = await readAt(file, block.offset, block.bytes + TRAILER_BYTES);
  if (!hasValidChecksum(stored, 0, block)) throw wrongChecksum(block);
  return stored;
}

function hasValidChecksum(chunk: Buffer, start: number, { bytes }: BlockHandle): boolean {
  // The checksum also covers the compression type, the first byte of the trailer.
  const end = start + bytes + 1;
  return chunk.readUInt32LE(end) === maskedCrc32c(chunk, start, end);
}

function wrongChecksum({ offset }: BlockHandle): DecodeError {
  return new DecodeError(`the block at byte ${offset} has a wrong checksum`);
}

/**
 * The keys and values of a block with its trailer. Each key omits the prefix that it shares with the one before:
 *
 *     entry    shared key bytes, varint │ other key bytes, varint │ value bytes, varint │ rest of the key │ value
 *     block    entry … │ offset of a restart point, 4 … │ number of restart points, 4
 */
function* pairsOf(stored: Buffer): Generator<readonly [key: string, value: Uint8Array]> {
  const raw = stored.subarray(0, -TRAILER_BYTES);
  const block = stored.at(-TRAILER_BYTES) === 0 ? raw : uncompress(raw);
  // Restart points serve only to seek within the block, so they are skipped.
  const end = block.length < 4 ? -1 : block.length - 4 * (1 + block.readUInt32LE(block.length - 4));
  if (end < 0) throw new DecodeError("a block has no restart points");
  const reader = new ByteReader(block, 0, end);
  let key = "";
  while (!reader.ended) {
    const [shared, unshared, valueBytes] = [reader.varint(), reader.varint(), reader.varint()];
    key = key.slice(0, shared) + latin1Text(reader.bytes(unshared));
    yield [key, reader.bytes(valueBytes)];
  }
}

function entryOf(storedKey: string, value: Uint8Array): Entry {
  const length = storedKey.length - KEY_SUFFIX_BYTES;
  if (length < 0) throw new DecodeError("a key is too short");
  // The suffix is the type (0: deletion), and then the sequence number in little-endian order.
  let sequence = 0;
  for (let at = storedKey.length - 1; at > length; at--)
    sequence = sequence * 256 + storedKey.charCodeAt(at);
  const isDeletion = storedKey.charCodeAt(length) === 0;
  return { key: storedKey.slice(0, length), sequence, value: isDeletion ? undefined : value };
}
