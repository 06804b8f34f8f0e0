import type { KeyIterator, Level } from "level";
import { hash32, mix32 } from "../../../core/encoding/hash.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { isRecordKey, partitionOfRecordKey, recordKeyPrefix } from "../../../core/record-key.ts";
import { openIterators } from "./snapshot-gate.ts";
import type { KeyRange } from "./split-range.ts";

/**
 * A miss (a LevelDB lookup of an absent key) costs about as much as a scan of this many bytes: LevelDB compacts a table
 * after one wasted lookup per 16 KiB of it, the compaction rewrites ten times as much of the next level, and rewriting
 * is slower than scanning.
 */
const BYTES_PER_MISS = 512 * 1024;
/** A partition's size is queried only once per this many misses, to see whether a scan has become worthwhile. */
const MISSES_PER_CHECK = 32;
const KEYS_AT_ONCE = 1_000;
/** How many words `isOverfull` inspects. Keys are spread by hash, so the first ones are representative. */
const SAMPLE_WORDS = 1_024;

type Database = Level<Uint8Array, Uint8Array>;

/** A Bloom filter of record keys. It is stored, so a change of its layout or hashes needs a new format in its file. */
export class KeyBits {
  /** One byte per partition (`isComplete`), then the filter's 32-bit words (`#words`). Both are views of this. */
  readonly bytes: Uint8Array;
  /** By partition: 1 if the filter has all of its keys, otherwise 0. */
  readonly isComplete: Uint8Array;
  /** All bits of a key are in one word, so that it costs one cache miss. */
  readonly #words: Int32Array;

  constructor(filterBytes: number) {
    const words = Math.ceil(filterBytes / Int32Array.BYTES_PER_ELEMENT);
    this.bytes = new Uint8Array(PARTITION_COUNT + words * Int32Array.BYTES_PER_ELEMENT);
    this.isComplete = this.bytes.subarray(0, PARTITION_COUNT);
    this.#words = new Int32Array(this.bytes.buffer, PARTITION_COUNT);
  }

  /** Whether more than half of the bits are set. A key has three bits, so over (1/2)³ of the absent keys then pass. */
  get isOverfull(): boolean {
    const sample = this.#words.subarray(0, SAMPLE_WORDS);
    const setBits = sample.reduce((sum, word) => sum + countSetBits(word), 0);
    return setBits > (32 * sample.length) / 2;
  }

  add(key: Uint8Array): void {
    if (!isRecordKey(key)) return;
    const hash = hash32(key);
    const at = hash % this.#words.length;
    this.#words[at] = (this.#words[at] ?? 0) | bitsOf(hash);
  }

  mayHave(key: Uint8Array): boolean {
    if (!isRecordKey(key) || this.isComplete[partitionOfRecordKey(key)] !== 1) return true;
    const hash = hash32(key);
    const word = this.#words[hash % this.#words.length] ?? 0;
    const bits = bitsOf(hash);
    return (word & bits) === bits;
  }
}

/**
 * A Bloom filter of the record keys, which saves the read before the first write of a key. LevelDB has filters of its
 * own, but counts a lookup that they reject as a wasted seek, and so compacts without pause while keys are inserted.
 *
 * The filter holds every key written since the process started. It is used for a partition once it has the older keys
 * too. They come from the saved filter (`key-filter-file.ts`), or else from a scan, which happens when lookups of
 * absent keys have cost more than the scan. An overfull filter only saves fewer reads, and the next start discards it.
 */
export class KeyFilter {
  readonly #db: Database;
  readonly #bits: KeyBits;
  /** By partition: the lookups of absent keys since its last scan. */
  readonly #misses = new Uint32Array(PARTITION_COUNT);
  /** The partitions for which `#scanCandidates` has yet to decide whether a scan is due. */
  readonly #candidates = new Set<number>();
  #scanning: Promise<void> | undefined;
  #isStopped = false;

  constructor(bits: KeyBits, db: Database) {
    this.#bits = bits;
    this.#db = db;
  }

  /** Call this before the key is written. */
  add(key: Uint8Array): void {
    this.#bits.add(key);
  }

  mayHave(key: Uint8Array): boolean {
    return this.#bits.mayHave(key);
  }

  /** Call this when the storage did not have a key. */
  recordMiss(key: Uint8Array): void {
    if (!isRecordKey(key)) return;
    const partition = partitionOfRecordKey(key);
    if (this.#bits.isComplete[partition] !== 0) return;
    const misses = (this.#misses[partition] ?? 0) + 1;
    this.#misses[partition] = misses;
    if (misses % MISSES_PER_CHECK !== 0) return;
    this.#candidates.add(partition);
    this.#scanning ??= this.#scanCandidates();
  }

  /** Resolves when no scan is in progress. */
  async idle(): Promise<void> {
    await this.#scanning;
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.idle();
  }

  async #scanCandidates(): Promise<void> {
    for (const partition of this.#candidates) {
      // After an error, lookups still go to the storage, which reports it to their callers.
      const hasAllKeys = await this.#scanIfDue(partition).catch(() => false);
      if (hasAllKeys) this.#bits.isComplete[partition] = 1;
      this.#candidates.delete(partition);
    }
    this.#scanning = undefined;
  }

  /** @returns whether the filter now has all keys of the partition */
  async #scanIfDue(partition: number): Promise<boolean> {
    const range = { start: recordKeyPrefix(partition), end: recordKeyPrefix(partition + 1) };
    const bytes = await this.#db.approximateSize(range.start, range.end);
    if ((this.#misses[partition] ?? 0) * BYTES_PER_MISS < bytes) return false;
    this.#misses[partition] = 0;
    return this.#addStored(range);
  }

  /**
   * A corrupt key, even that of a deletion marker, can make an iterator silently skip intact keys. It skips different
   * ones in the other direction, so both must find the same keys.
   * @returns whether all keys of the range were added
   */
  async #addStored({ start, end }: KeyRange): Promise<boolean> {
    const [forward, backward] = openIterators(this.#db, (snapshot) => {
      const range = { gt: start, lt: end, snapshot };
      return [this.#db.keys(range), this.#db.keys({ ...range, reverse: true })] as const;
    });
    try {
      const forwardChecksum = await this.#addAll(forward);
      const backwardChecksum = await this.#addAll(backward);
      return forwardChecksum === backwardChecksum && !this.#isStopped;
    } finally {
      await Promise.all([forward.close(), backward.close()]);
    }
  }

  /** @returns a checksum of the keys that does not depend on their order */
  async #addAll(iterator: KeyIterator<Database, Uint8Array>): Promise<number> {
    let checksum = 0;
    while (!this.#isStopped) {
      const keys = await iterator.nextv(KEYS_AT_ONCE);
      if (keys.length === 0) break;
      for (const key of keys) {
        this.add(key);
        checksum = (checksum + hash32(key)) | 0;
      }
    }
    return checksum;
  }
}

/** The three bits that a key sets in its word. */
function bitsOf(hash: number): number {
  // A shift uses the low five bits of its count.
  const bits = mix32(hash);
  return (1 << bits) | (1 << (bits >> 5)) | (1 << (bits >> 10));
}

function countSetBits(word: number): number {
  let count = 0;
  // Each step clears the lowest set bit.
  for (let rest = word; rest !== 0; rest &= rest - 1) count += 1;
  return count;
}
