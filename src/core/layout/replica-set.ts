import type { BucketProperties } from "../buckets/bucket.ts";
import type { NodeId } from "../ids.ts";
import { queryQuorumMin } from "../buckets/query-quorum-size.ts";

/** N, R and W. */
export type ReplicaSizes = Pick<BucketProperties, "n" | "r" | "w">;

/** A bucket as the cluster document has it. */
export interface Bucket extends BucketProperties {
  /** What it has after the transfer that is under way; undefined: the same. */
  readonly next?: ReplicaSizes | undefined;
  /** The version of the document since which its changes can be followed; undefined: they cannot. */
  readonly changesSince?: number | undefined;
}

/**
 * The replicas of a partition for one bucket. While the partition moves there are `extra` more than N, and each quorum
 * has to be larger by as many, whether it is of R, of W or of any other size that follows from N, R and W.
 */
export interface ReplicaSet extends ReplicaSizes {
  /** In order of preference. */
  readonly list: readonly NodeId[];
  readonly extra: number;
}

/** One of the two sets of replicas that a moving partition has. */
export interface ReplicaSide extends ReplicaSizes {
  readonly list: readonly NodeId[];
}

export function replicaSet({ list, n, r, w }: ReplicaSide): ReplicaSet {
  return { list, n, r, w, extra: 0 };
}

/**
 * The former and the next replicas together. Their quorums are those of the smaller N, plus all further replicas: of
 * these only the joining ones are no former replicas, and only the leaving ones no next ones, so that each quorum holds
 * one of both sides. That is so as long as R and W differ by no more than N does (`sizesAfter`).
 *
 * Former replicas that are dead for good are left out, and each quorum has as many of the others as it had before. Where
 * there are not that many, nothing can have been acknowledged without the dead, and every one that is left has to answer.
 */
export function movingReplicaSet(
  former: ReplicaSide,
  next: ReplicaSide,
  isDead: (node: NodeId) => boolean,
): ReplicaSet {
  const left = former.list.filter((node) => !isDead(node));
  if (left.length === 0) return replicaSet(next);
  const list = [...left, ...next.list.filter((node) => !left.includes(node))];
  const n = Math.min(left.length, next.n);
  const extra = list.length - n;
  if (left.length < quorumLeast(former)) return { list, n, r: n, w: n, extra };
  /** So many of the `n` that, with all further replicas, both sides have what they ask for. */
  const sizeOf = (size: "r" | "w"): number =>
    n + Math.max(former[size] - left.length, next[size] - next.n);
  return { list, n, r: sizeOf("r"), w: sizeOf("w"), extra };
}

/**
 * Whether the promise of a request that asks so many replicas depends on the cluster document: its quorum is one that
 * others have to meet. Any other request promises an answer wherever one replica is.
 */
export function dependsOnConfig(size: number, { n, r, w }: ReplicaSizes): boolean {
  return size + Math.max(r, w) > n;
}

/** The fewest replicas with which reads and writes of the usual R and W go on. */
export function quorumLeast(sizes: ReplicaSizes): number {
  return Math.max(sizes.r, sizes.w, queryQuorumMin(sizes));
}
