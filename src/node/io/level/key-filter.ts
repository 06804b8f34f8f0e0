import type { KeyIterator, Level } from "level";
import { assert } from "../../../core/assert.ts";
import { hash32, mix32 } from "../../../core/encoding/hash.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { isRecordKey, partitionOfRecordKey, recordKeyPrefix } from "../../../core/record-key.ts";
import type { JobModules } from "../../background/job-record.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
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
/**
 * A rebuild waits for the deletion of one key per this many bytes of the filter, which holds about two keys a byte. If
 * fewer were deleted, the stored keys alone nearly fill it.
 */
const BYTES_PER_DELETION = 2;
/** It also waits for the deletion of this share of the keys that the last one found, which limits its cost per key. */
const DELETED_SHARE_MIN = 1 / 4;
/** How soon after a write the filter checks whether a rebuild is due. */
const CHECK_AFTER_MS = 1_000;

type Database = Level<Uint8Array, Uint8Array>;
type OnPage = (keys: readonly Uint8Array[]) => Promise<void> | undefined;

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

interface KeyFilterModules extends JobModules {
  readonly db: Database;
  /** Resolves when the writes that have begun have ended. False if one has failed since LevelDB was last opened. */
  readonly settleWrites: () => Promise<boolean>;
  /** True while LevelDB is being reopened, when it may not show all of its keys. */
  readonly isReopening: () => boolean;
  readonly onRebuilt: (keys: number) => void;
}

/**
 * A Bloom filter of the record keys, which saves the read before the first write of a key. LevelDB has filters of its
 * own, but counts a lookup that they reject as a wasted seek, and so compacts without pause while keys are inserted.
 *
 * The filter holds every key written since the process started. It is used for a partition once it has the older keys
 * too. They come from the saved filter (`key-filter-file.ts`), or else from a scan, which happens when lookups of
 * absent keys have cost more than the scan.
 *
 * A deleted key cannot be removed, so short-lived keys fill the filter. A second one is then built from the stored keys,
 * and replaces it. Until then the full one serves the lookups, and writes go to both.
 *
 * Invariant: a filter has every stored key of the partitions that it calls complete. A missing key would be read as
 * absent, and then be overwritten without a merge. So each key must reach a new filter by its write or by the scan:
 *
 * - A write that began before the filter existed may end after the scan has passed. So the scan first waits for it.
 * - If such a write has failed, its keys may appear only when LevelDB is reopened. So the new filter is abandoned.
 */
export class KeyFilter extends Worker {
  readonly #modules: KeyFilterModules;
  /** A rebuild takes a third of the time, because only a stream of writes makes one necessary. */
  readonly #pacer = new Pacer(this, {
    isUrgent: () => true,
    clientLoad: { checkBusy: () => true },
  });
  #bits: KeyBits;
  /** The filter that is being built. */
  #next: KeyBits | undefined;
  /** How many more keys must be deleted before a rebuild is worthwhile. */
  #deletionsLeft: number;
  /** By partition: the lookups of absent keys since its last scan. */
  readonly #misses = new Uint32Array(PARTITION_COUNT);
  /** The partitions for which `#scanCandidates` has yet to decide whether a scan is due. */
  readonly #candidates = new Set<number>();
  #scanning: Promise<void> | undefined;

  constructor(bits: KeyBits, modules: KeyFilterModules) {
    super(modules, { name: "key-filter-rebuild", run: () => this.#rebuildIfFull() });
    this.#bits = bits;
    this.#modules = modules;
    this.#deletionsLeft = bits.bytes.length / BYTES_PER_DELETION;
  }

  /** The filter in use. It gets no more keys once a rebuild has replaced it. */
  get bits(): KeyBits {
    return this.#bits;
  }

  /** Call this before the key is written. */
  add(key: Uint8Array): void {
    this.#bits.add(key);
    this.#next?.add(key);
  }

  recordDeletion(key: Uint8Array): void {
    if (isRecordKey(key)) this.#deletionsLeft -= 1;
  }

  /** Call this after each write. */
  checkSoon(): void {
    if (this.#deletionsLeft <= 0 && !this.isPending) this.wake(CHECK_AFTER_MS);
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

  /** Resolves when no scan that misses have caused is in progress. */
  async idle(): Promise<void> {
    await this.#scanning;
  }

  override async close(): Promise<void> {
    await Promise.all([super.close(), this.idle()]);
  }

  async #rebuildIfFull(): Promise<void> {
    if (!this.#bits.isOverfull) return;
    const next = new KeyBits(this.#bits.bytes.length - PARTITION_COUNT);
    const deletionsLeftBefore = this.#deletionsLeft;
    this.#next = next;
    try {
      if (!(await this.#modules.settleWrites())) return;
      let keys = 0;
      // A partition whose scan fails stays incomplete, until misses cause another.
      for (let partition = 0; partition < PARTITION_COUNT && !this.isStopped; partition++)
        keys += await this.#complete(next, partition, () => this.#pacer.pace());
      if (this.isStopped) return;
      assert(
        this.#next === next,
        "the new key filter has received every write since it was created",
      );
      this.#bits = next;
      const deletedMeanwhile = deletionsLeftBefore - this.#deletionsLeft;
      const deletions = Math.max(next.bytes.length / BYTES_PER_DELETION, DELETED_SHARE_MIN * keys);
      this.#deletionsLeft = deletions - deletedMeanwhile;
      this.#modules.onRebuilt(keys);
    } finally {
      this.#next = undefined;
    }
  }

  async #scanCandidates(): Promise<void> {
    for (const partition of this.#candidates) {
      const { start, end } = keysOf(partition);
      const bytes = await this.#modules.db.approximateSize(start, end).catch(() => Infinity);
      if ((this.#misses[partition] ?? 0) * BYTES_PER_MISS >= bytes) {
        this.#misses[partition] = 0;
        await this.#complete(this.#bits, partition);
      }
      this.#candidates.delete(partition);
    }
    this.#scanning = undefined;
  }

  /**
   * Adds the partition's stored keys, and marks it as complete unless that fails. After an error, lookups still go to
   * the storage, which reports it to their callers.
   * @returns the number of keys
   */
  async #complete(bits: KeyBits, partition: number, pace?: () => Promise<void>): Promise<number> {
    if (this.#modules.isReopening()) return 0;
    let keys = 0;
    const hasAllKeys = await this.#scan(keysOf(partition), (page) => {
      for (const key of page) bits.add(key);
      keys += page.length;
      return pace?.();
    }).catch((error: unknown) => this.noteFailure(error));
    if (hasAllKeys === true) bits.isComplete[partition] = 1;
    // The scan finds each key twice.
    return Math.ceil(keys / 2);
  }

  /**
   * A corrupt key, even that of a deletion marker, can make an iterator silently skip intact keys. It skips different
   * ones in the other direction, so both must find the same keys.
   * @returns whether all keys of the range were found
   */
  async #scan({ start, end }: KeyRange, onPage: OnPage): Promise<boolean> {
    const { db } = this.#modules;
    const [forward, backward] = openIterators(db, (snapshot) => {
      const range = { gt: start, lt: end, snapshot };
      return [db.keys(range), db.keys({ ...range, reverse: true })] as const;
    });
    try {
      const forwardChecksum = await this.#readAll(forward, onPage);
      const backwardChecksum = await this.#readAll(backward, onPage);
      return forwardChecksum === backwardChecksum && !this.isStopped;
    } finally {
      await Promise.all([forward.close(), backward.close()]);
    }
  }

  /** @returns a checksum of the keys that does not depend on their order */
  async #readAll(iterator: KeyIterator<Database, Uint8Array>, onPage: OnPage): Promise<number> {
    let checksum = 0;
    while (!this.isStopped) {
      const keys = await iterator.nextv(KEYS_AT_ONCE);
      if (keys.length === 0) break;
      for (const key of keys) checksum = (checksum + hash32(key)) | 0;
      await onPage(keys);
    }
    return checksum;
  }
}

function keysOf(partition: number): KeyRange {
  return { start: recordKeyPrefix(partition), end: recordKeyPrefix(partition + 1) };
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
