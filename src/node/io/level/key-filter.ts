import { compareBytes } from "../../../core/encoding/bytes.ts";
import { hash32, mix32 } from "../../../core/encoding/hash.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { isRecordKey, partitionOfRecordKey, recordKeyPrefix } from "../../../core/record-key.ts";
import { decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import type { Storage } from "../../../ports/storage.ts";
import type { KeyRange } from "./range-compactor.ts";

/** LevelDB compacts a table after one wasted lookup per this many bytes of it. A scan of that much costs far less. */
const BYTES_PER_MISS = 16 * 1024;
const MISSES_PER_CHECK = 32;
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
const END_OF_KEYS = Uint8Array.of(0xff);

interface KeyFilterModules {
  readonly storage: Pick<Storage, "scan" | "scanKeys">;
  /** The size of the range in tables. */
  readonly sizeOf: (range: KeyRange) => Promise<number>;
}

/**
 * A Bloom filter of the record keys, which saves the read before the first write of a key. LevelDB has filters of its
 * own, but counts a lookup that they reject as a wasted seek, and so compacts without pause while keys are inserted.
 *
 * The filter holds every key written since the start. It is used for a partition once a scan has added the older keys,
 * which happens when lookups of absent keys have cost more than the scan. An overfull filter only saves fewer reads.
 */
export class KeyFilter {
  readonly #modules: KeyFilterModules;
  /** All bits of a key are in one word, so that it costs one cache miss. */
  readonly #words: Int32Array;
  readonly #isComplete = new Uint8Array(PARTITION_COUNT);
  readonly #misses = new Uint32Array(PARTITION_COUNT);
  readonly #candidates = new Set<number>();
  #running: Promise<void> | undefined;
  #isStopped = false;

  constructor(bytes: number, modules: KeyFilterModules) {
    this.#words = new Int32Array(Math.ceil(bytes / Int32Array.BYTES_PER_ELEMENT));
    this.#modules = modules;
  }

  /** Call this before the key is written. */
  add(key: Uint8Array): void {
    if (!isRecordKey(key)) return;
    const hash = hash32(key);
    const at = hash % this.#words.length;
    this.#words[at] = (this.#words[at] ?? 0) | bitsOf(hash);
  }

  mayHave(key: Uint8Array): boolean {
    if (!isRecordKey(key) || this.#isComplete[partitionOfRecordKey(key)] !== 1) return true;
    const hash = hash32(key);
    return (bitsOf(hash) & ~(this.#words[hash % this.#words.length] ?? 0)) === 0;
  }

  /** Call this when the storage did not have a key. */
  missed(key: Uint8Array): void {
    if (!isRecordKey(key)) return;
    const partition = partitionOfRecordKey(key);
    if (this.#isComplete[partition] !== 0) return;
    const misses = (this.#misses[partition] = (this.#misses[partition] ?? 0) + 1);
    if (misses % MISSES_PER_CHECK !== 0) return;
    this.#candidates.add(partition);
    this.#running ??= this.#run();
  }

  /** Resolves when no scan is in progress. */
  async idle(): Promise<void> {
    await this.#running;
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.idle();
  }

  async #run(): Promise<void> {
    for (const partition of this.#candidates) {
      // After an error, lookups still go to the storage, which reports it to their callers.
      if (await this.#scanIfDue(partition).catch(() => false)) this.#isComplete[partition] = 1;
      this.#candidates.delete(partition);
    }
    this.#running = undefined;
  }

  async #scanIfDue(partition: number): Promise<boolean> {
    const range = { start: recordKeyPrefix(partition), end: recordKeyPrefix(partition + 1) };
    const bytes = await this.#modules.sizeOf(range);
    if ((this.#misses[partition] ?? 0) * BYTES_PER_MISS < bytes) return false;
    this.#misses[partition] = 0;
    return this.#addStored(range);
  }

  /**
   * A corrupt key can make an iterator skip intact ones, so this verifies each record's checksum.
   * @returns whether all keys of the range were added
   */
  async #addStored({ start, end }: KeyRange): Promise<boolean> {
    let after = start;
    while (!this.#isStopped) {
      const page = await this.#modules.storage.scan({ after, before: end }, PAGE);
      if (page.damaged) return false;
      for (const { key, value } of page.entries) {
        if (!isRecordKey(key) || decodeMetadataRecord(key, value).kind === "damaged") return false;
        this.add(key);
        after = key;
      }
      // A corrupt key that sorts after the range also ends a scan. A seek to the range's end finds another key then.
      if (page.ended)
        return compareBytes(await this.#keyAfter(after), await this.#keyAfter(end)) === 0;
    }
    return false;
  }

  async #keyAfter(after: Uint8Array): Promise<Uint8Array> {
    const { keys } = await this.#modules.storage.scanKeys({ after, before: END_OF_KEYS }, 1);
    return keys[0] ?? END_OF_KEYS;
  }
}

function bitsOf(hash: number): number {
  // A shift uses the low five bits of its count.
  const bits = mix32(hash);
  return (1 << bits) | (1 << (bits >> 5)) | (1 << (bits >> 10));
}
