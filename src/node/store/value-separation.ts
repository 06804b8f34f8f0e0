import { isRecordKey } from "../../core/record-key.ts";
import { valueKey } from "../../core/value-key.ts";
import { isMetadataEntry, metadataBytes } from "../../core/version/metadata-record.ts";
import { decodeRecord } from "../../core/version/record.ts";
import type {
  BatchOptions,
  KeyPage,
  MetadataStorage,
  ScanBounds,
  ScanRange,
  Storage,
  StoragePage,
  StorageSpace,
  StorageWrite,
} from "../../ports/storage.ts";
import { recordBytesAt, ValueReader } from "./value-reader.ts";

/**
 * Records of this size and more stand apart. From here on that costs reads and writes nothing that could be measured,
 * and whoever looks at keys alone takes less than half of the processor time (`npm run bench -- values`). Records of 4 KiB gain
 * little. It may be lowered at any time. If it is raised, values between the two sizes stay behind until the next
 * `repair/value-check.ts`.
 */
export const SEPARATED_BYTES_MIN = 16 * 1024;

interface ApartStorageOptions {
  /** No member can go back to a release that does not know the format any more. Until then nothing is stored apart. */
  readonly isFinal: () => boolean;
  readonly apartBytesMin?: number | undefined;
}

/**
 * Stores a large record as two entries, written and removed in one batch: under its own key its outline, and the whole
 * record under 'v' and its key. Whoever reads records finds them whole, as if they were stored so. Keys that begin with
 * 'v' belong to this class alone.
 */
export class ValueSeparatingStorage implements MetadataStorage {
  readonly #storage: Storage;
  readonly #values: ValueReader;
  readonly #isFinal: () => boolean;
  readonly #bytesMin: number;
  readonly #reads = new Set<Promise<unknown>>();

  constructor(
    storage: Storage,
    { isFinal, apartBytesMin = SEPARATED_BYTES_MIN }: ApartStorageOptions,
  ) {
    this.#storage = storage;
    this.#values = new ValueReader(storage);
    this.#isFinal = isFinal;
    this.#bytesMin = apartBytesMin;
  }

  getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    return this.#reading(() => this.#values.read(keys));
  }

  async getMetadata(
    keys: readonly Uint8Array[],
    whole?: ReadonlySet<Uint8Array>,
  ): Promise<readonly (Uint8Array | undefined)[]> {
    if (whole === undefined || whole.size === 0) return this.#storage.getMany(keys);
    return this.#reading(() => this.#values.read(keys, (key) => whole.has(key)));
  }

  scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage> {
    return this.#reading(() => this.#scan(range, bounds));
  }

  scanMetadata(range: ScanRange, bounds: ScanBounds): Promise<StoragePage> {
    return this.#storage.scan(range, bounds);
  }

  scanKeys(range: ScanRange, keysMax: number): Promise<KeyPage> {
    return this.#storage.scanKeys(range, keysMax);
  }

  get isDamaged(): boolean {
    return this.#storage.isDamaged;
  }

  batch(writes: readonly StorageWrite[], options: BatchOptions): Promise<void> {
    const isPlain = writes.every((write) => !isRecordKey(write.key) || this.#isSmall(write));
    const stored = isPlain ? writes : writes.flatMap((write) => this.#split(write));
    return this.#storage.batch(stored, options);
  }

  flush(): Promise<void> {
    return this.#storage.flush();
  }

  space(): Promise<StorageSpace> {
    return this.#storage.space();
  }

  reopen(): Promise<void> {
    return this.#storage.reopen();
  }

  async close(): Promise<void> {
    await this.idle();
    await this.#storage.close();
  }

  /** Resolves when no read is between its two steps, so that the storage may be closed. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#reads);
  }

  #reading<T>(read: () => Promise<T>): Promise<T> {
    const reading = read().finally(() => this.#reads.delete(reading));
    this.#reads.add(reading);
    return reading;
  }

  /** The loop ends, because keys only grow, and a page without entries is the last. */
  async #scan(range: ScanRange, bounds: ScanBounds): Promise<StoragePage> {
    let { after } = range;
    let damaged = false;
    for (;;) {
      const page = await this.#storage.scan({ after, before: range.before }, bounds);
      const taken = within(page.entries, bounds.bytesMax);
      const ended = page.ended && taken.length === page.entries.length;
      const isTogether = !taken.some(({ value }) => isMetadataEntry(value));
      if (isTogether) return { entries: taken, ended, damaged: damaged || page.damaged };
      const keys = taken.map(({ key }) => key);
      const joined = await this.#values.joinSound(
        keys,
        taken.map(({ value }) => value),
      );
      const entries = keys.flatMap((key, i) => {
        const value = joined[i];
        return value === undefined ? [] : [{ key, value }];
      });
      damaged ||= page.damaged;
      const last = keys.at(-1);
      // What was removed between the two reads is left out, which may be all of it.
      if (entries.length > 0 || ended || last === undefined) return { entries, ended, damaged };
      after = last;
    }
  }

  /** Neither what is written nor what it replaces stands apart. */
  #isSmall({ value, replacedBytes = Infinity }: StorageWrite): boolean {
    return (value?.length ?? 0) < this.#bytesMin && replacedBytes < this.#bytesMin;
  }

  #split(write: StorageWrite): readonly StorageWrite[] {
    const { key, value } = write;
    if (!isRecordKey(key) || this.#isSmall(write)) return [write];
    const record =
      value !== undefined && value.length >= this.#bytesMin && this.#isFinal()
        ? decodeRecord(key, value)
        : undefined;
    // What is written over damage stays together: it is no record yet.
    if (record?.kind !== "record") return [write, { key: valueKey(key), value: undefined }];
    return [
      { key, value: metadataBytes(key, record) },
      { key: valueKey(key), value },
    ];
  }
}

/** The first entries whose records fill a page. */
function within(entries: StoragePage["entries"], bytesMax: number): StoragePage["entries"] {
  let bytes = 0;
  const end = entries.findIndex(({ key, value }) => {
    if (bytes > bytesMax) return true;
    bytes += key.length + recordBytesAt(key, value);
    return false;
  });
  return end === -1 ? entries : entries.slice(0, end);
}
