import { mix32 } from "../encoding/hash.ts";
import { PARTITION_COUNT } from "../partition.ts";

/** What one replica has found of one partition, within a range of keys. */
export interface PartitionCount {
  readonly keys: number;
  /** 64 bits, as two unsigned halves. Equal sets of keys have equal digests. */
  readonly high: number;
  readonly low: number;
  /** It has a key that only a listing can judge. */
  readonly needsListing: boolean;
}

/** By partition. One without live keys has no entry. */
export type PartitionCounts = ReadonlyMap<number, PartitionCount>;

/**
 * The number of a partition's live keys, from the counts of a quorum of its replicas.
 *
 * Equal numbers prove nothing: if n1 has missed the write of `a` and n2 that of `b`, each counts one key of two. So the
 * digests must be equal too.
 *
 * @returns undefined if the partition must be listed
 */
export function agreedCount(
  partition: number,
  replicas: readonly PartitionCounts[],
): number | undefined {
  const first = replicas[0]?.get(partition);
  const isAgreed = replicas.every((counts) => {
    const own = counts.get(partition);
    if (own === undefined || first === undefined) return own === first;
    const isEqual = own.keys === first.keys && own.high === first.high && own.low === first.low;
    return isEqual && !own.needsListing;
  });
  return isAgreed ? (first?.keys ?? 0) : undefined;
}

/**
 * Counts keys by partition. A digest is the sum of its keys' hashes. Those are not CRCs, because the keys of a partition
 * were selected by theirs. SHA-256 would cost as much as the scan.
 */
export class PartitionCounter {
  readonly #seed: number;
  readonly #keys = new Uint32Array(PARTITION_COUNT);
  readonly #high = new Uint32Array(PARTITION_COUNT);
  readonly #low = new Uint32Array(PARTITION_COUNT);
  readonly #toList = new Set<number>();

  /** @param seed the same on all replicas. It differs between counts, so that no collision lasts. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  /** @param version bytes on which the replicas must agree too */
  add(partition: number, key: Uint8Array, version: Uint8Array): void {
    let high = mix32(this.#seed ^ key.length) | 0;
    let low = ~high;
    for (let at = 0; at < key.length + version.length; at++) {
      const byte = (at < key.length ? key[at] : version[at - key.length]) ?? 0;
      high = Math.imul(high ^ byte, 0x9e3779b1);
      high ^= high >>> 15;
      low = Math.imul(low ^ byte, 0x5f356495);
      low ^= low >>> 13;
    }
    this.#keys[partition] = (this.#keys[partition] ?? 0) + 1;
    this.#high[partition] = (this.#high[partition] ?? 0) + mix32(high);
    this.#low[partition] = (this.#low[partition] ?? 0) + mix32(low);
  }

  requireListing(partition: number): void {
    this.#toList.add(partition);
  }

  counts(): PartitionCounts {
    const counts = new Map<number, PartitionCount>();
    this.#keys.forEach((keys, partition) => {
      if (keys === 0) return;
      const [high = 0, low = 0] = [this.#high[partition], this.#low[partition]];
      counts.set(partition, { keys, high, low, needsListing: this.#toList.has(partition) });
    });
    return counts;
  }
}
