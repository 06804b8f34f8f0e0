import { partitionKeyOf } from "../../../core/partition-key.ts";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import type { BucketName, Key } from "../../../core/ids.ts";
import { partitionKeyOfSelection, type KeySelection } from "../../../core/listing/key-range.ts";

/** The size of a `Sketch`. With k counters, every key with more than 1/(k + 1) of the requests ends up with one. */
export const COUNTERS_MAX = 256;
/** Each running measurement adds a map look-up to every request. */
export const MEASUREMENTS_MAX = 8;

type Access = "reads" | "writes";

/** A key's requests since it last got a counter. Earlier ones are lost, so these are lower bounds. */
export interface KeyCount {
  readonly bucket: BucketName;
  readonly key: Key;
  reads: number;
  writes: number;
}

/**
 * Looks up a bucket's `partitionSegments`: how many leading segments of a key form its partition key, the part that
 * decides where the key is stored. Undefined if the whole key decides.
 */
export type SegmentsOf = (bucket: BucketName) => number | undefined;

/** The most requested first. */
export type HotKeyCounts = Readonly<Record<"keys" | "partitionKeys", readonly KeyCount[]>>;

interface Measurement {
  readonly keys: Sketch;
  readonly partitionKeys: Sketch;
  readonly segmentsOf: SegmentsOf;
}

/**
 * Finds the most requested keys and partition keys for `kv top`. The routes report every request here, but it counts
 * them only during a measurement, and retains no key afterwards.
 */
export class HotKeys {
  readonly #measurements = new Set<Measurement>();

  get isFull(): boolean {
    return this.#measurements.size >= MEASUREMENTS_MAX;
  }

  count(bucket: BucketName, key: Key, access: Access): void {
    if (this.#measurements.size === 0) return;
    for (const { keys, partitionKeys, segmentsOf } of this.#measurements) {
      keys.add(bucket, key, access);
      const segments = segmentsOf(bucket);
      if (segments !== undefined) partitionKeys.add(bucket, partitionKeyOf(key, segments), access);
    }
  }

  /** A range read counts as one read of its partition key. */
  countListing(bucket: BucketName, selection: KeySelection): void {
    for (const { partitionKeys, segmentsOf } of this.#measurements) {
      const partitionKey = partitionKeyOfSelection(selection, segmentsOf(bucket));
      if (partitionKey !== undefined) partitionKeys.add(bucket, partitionKey, "reads");
    }
  }

  /** Starts to count. @returns a function that ends the count */
  begin(segmentsOf: SegmentsOf = () => undefined): () => HotKeyCounts {
    const measurement = { keys: new Sketch(), partitionKeys: new Sketch(), segmentsOf };
    this.#measurements.add(measurement);
    return () => {
      this.#measurements.delete(measurement);
      return { keys: measurement.keys.counts, partitionKeys: measurement.partitionKeys.counts };
    };
  }

  /** Counts until `wait` resolves. */
  async measure(wait: () => Promise<void>, segmentsOf?: SegmentsOf): Promise<HotKeyCounts> {
    const end = this.begin(segmentsOf);
    // `finally` ends the count even if `wait` rejects. The second call only fetches the result.
    await wait().finally(end);
    return end();
  }
}

/** Adds up the counts of several processes. @returns the most requested first */
export function sumOfCounts(counts: readonly KeyCount[]): readonly KeyCount[] {
  const sums = new Map<string, KeyCount>();
  for (const { bucket, key, reads, writes } of counts) {
    const id = `${bucket}/${latin1Text(key)}`;
    const sum = sums.get(id) ?? { bucket, key, reads: 0, writes: 0 };
    sums.set(id, { ...sum, reads: sum.reads + reads, writes: sum.writes + writes });
  }
  return [...sums.values()].sort((a, b) => b.reads + b.writes - a.reads - a.writes);
}

/**
 * The frequent items summary of Misra and Gries, "Finding repeated elements" (1982): amortised constant time.
 *
 * Each request adds 1 to its key's `weight`. If the key has no counter and none is free, every weight drops by 1
 * instead, which frees the counters of rare keys. `reads` and `writes` are never decremented.
 */
class Sketch {
  readonly #counters = new Map<string, KeyCount & { weight: number }>();

  add(bucket: BucketName, key: Uint8Array, access: Access): void {
    const id = `${bucket}/${latin1Text(key)}`;
    let counter = this.#counters.get(id);
    if (counter === undefined) {
      if (this.#counters.size === COUNTERS_MAX) return this.#decrementAll();
      // A copy, because the key may be a view of a large request buffer.
      counter = { bucket, key: new Uint8Array(key) as Key, reads: 0, writes: 0, weight: 0 };
      this.#counters.set(id, counter);
    }
    counter[access] += 1;
    counter.weight += 1;
  }

  get counts(): readonly KeyCount[] {
    return [...this.#counters.values()].sort((a, b) => b.reads + b.writes - a.reads - a.writes);
  }

  #decrementAll(): void {
    for (const [id, counter] of this.#counters) {
      counter.weight -= 1;
      if (counter.weight === 0) this.#counters.delete(id);
    }
  }
}
