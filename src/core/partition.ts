/** Q: the hash space is cut into this many fixed slices (Dynamo, SOSP 2007, section 6.2, strategy 3). */
export const PARTITION_COUNT = 256;

/** The top 8 bits of a 32-bit hash. */
export function partitionOf(hash: number): number {
  return hash >>> 24;
}

/** One of `count` disjoint parts of a listing, which can be read concurrently. */
export interface ListShard {
  /** From 0. */
  readonly index: number;
  readonly count: number;
}

export function isInShard(partition: number, shard: ListShard | undefined): boolean {
  return shard === undefined || partition % shard.count === shard.index;
}
