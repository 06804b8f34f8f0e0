import type { BucketProperties } from "../buckets/bucket.ts";
import { queryQuorumMin } from "../buckets/quorum-sizes.ts";
import type { NodeId } from "../ids.ts";
import type { QuorumTransition } from "../buckets/quorum-transition.ts";
import { HISTORY_SEGMENTS } from "../record-key.ts";

export type ReplicaSizes = Pick<BucketProperties, "n" | "r" | "w">;

export interface Bucket extends BucketProperties {
  /** Its sizes after the current rebalance; undefined if they do not change. */
  readonly next?: ReplicaSizes | undefined;
  /** With fewer than three replicas: whether nobody chose that. undefined: unknown (`default-replicas.ts`). */
  readonly isNDefault?: boolean | undefined;
  /** Set until a change of R and W is safe. */
  readonly transition?: QuorumTransition | undefined;
  /** The configuration version that enabled its change feed; undefined if the feed is disabled. */
  readonly changesSince?: number | undefined;
  /** With `historySeconds`: the history covers no moment before this, in Unix milliseconds. */
  readonly historySinceMs?: number | undefined;
}

/**
 * The replicas of a partition for one bucket. While the partition is moving, there are `extra` more than N, and every
 * quorum (R, W, or any size derived from them) must grow by `extra`.
 */
export interface ReplicaSet extends ReplicaSizes {
  /** In order of preference. */
  readonly list: readonly NodeId[];
  readonly extra: number;
  /** Set while earlier writes may be on only this many replicas, which is fewer than `w`. */
  readonly storedW?: number;
}

/** The `partitionSegments` of each range of records that the bucket has: its keys, and then any history. */
export function rangesOf(bucket: BucketProperties): readonly (number | undefined)[] {
  const { historySeconds, partitionSegments } = bucket;
  return historySeconds === undefined ? [partitionSegments] : [partitionSegments, HISTORY_SEGMENTS];
}

/** One of the two sets of replicas that a moving partition has. */
interface ReplicaSide extends ReplicaSizes {
  readonly list: readonly NodeId[];
}

export function replicaSet({ list, n, r, w }: ReplicaSide): ReplicaSet {
  return { list, n, r, w, extra: 0 };
}

/**
 * The replicas of a moving partition: the union of the previous and the next ones. Its quorums are those of the smaller
 * N plus all additional replicas. Only joining replicas are outside the previous set and only leaving ones outside the
 * next, so each quorum contains a quorum of both sides. For example, from [n1, n2, n3] to [n2, n3, n4] with W=2, the
 * list has all four and `extra` is 1, so a write needs three.
 *
 * Previous replicas that were declared dead are left out, and each quorum needs as many of the remaining ones as
 * before. If fewer than a quorum remain, all replicas in the list must respond.
 */
export function movingReplicaSet(
  previous: ReplicaSide,
  next: ReplicaSide,
  isDead: (node: NodeId) => boolean,
): ReplicaSet {
  const surviving = previous.list.filter((node) => !isDead(node));
  if (surviving.length === 0) return replicaSet(next);
  const list = [...surviving, ...next.list.filter((node) => !surviving.includes(node))];
  const n = Math.min(surviving.length, next.n);
  const extra = list.length - n;
  if (surviving.length < quorumMin(previous)) return { list, n, r: n, w: n, extra };
  /**
   * The quorum size out of `n` that, with the extra replicas added, satisfies both sides. A side with three replicas
   * and W=2 can do without one of them. The quorum leaves out only as many as the stricter side can do without.
   */
  const sizeOf = (size: "r" | "w"): number =>
    n + Math.max(previous[size] - surviving.length, next[size] - next.n);
  return { list, n, r: sizeOf("r"), w: sizeOf("w"), extra };
}

/**
 * Whether a request with this quorum size needs the configuration lease. It does if its guarantee relies on
 * intersecting other quorums, which an outdated layout would break. Any smaller request is served wherever a replica is
 * reachable.
 */
export function dependsOnConfig(size: number, { n, r, w }: ReplicaSizes): boolean {
  return size + Math.max(r, w) > n;
}

/**
 * The minimum replicas needed for reads and writes with the bucket's default R and W. A write first queries replicas
 * for the key's newest timestamp, which can need more than either (`queryQuorumMin`).
 */
export function quorumMin(sizes: ReplicaSizes): number {
  return Math.max(sizes.r, sizes.w, queryQuorumMin(sizes));
}
