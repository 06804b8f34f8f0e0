import { PARTITION_COUNT } from "../partition.ts";

/** How much data a bucket or a node has. */
export interface Usage {
  /** Keys that a read would find. A key with siblings counts once. */
  readonly keys: number;
  /** The size of those keys and their values, before compression and without record metadata. */
  readonly bytes: number;
  /** Records of deleted and expired keys that have not been garbage-collected. */
  readonly tombstones: number;
  /** The size of the replaced versions in a history, before compression and with their metadata. Absent if 0. */
  readonly historyBytes?: number;
}

/** What one member stores of a bucket. */
export interface ReplicaUsage extends Usage {
  readonly name: string;
  /** The number of partitions that the figures cover: those of which the member is an in-sync replica. */
  readonly partitions: number;
  /** The figures were extrapolated from some of these partitions. */
  readonly sampled: boolean;
}

/** What one member counts towards a bucket's quota, in at least one partition. */
export interface QuotaUsage extends Pick<ReplicaUsage, "name" | "bytes" | "partitions"> {
  readonly quotaBytes: number;
}

/** What one member stores. Peers exchange it as JSON. */
export interface MemberUsage {
  readonly buckets: readonly ReplicaUsage[];
  /** Always current. Absent if no bucket has a quota. */
  readonly quotas?: readonly QuotaUsage[];
  /** How long ago the figures were counted; 0 if nothing has changed since. */
  readonly ageMs: number;
  /** Some of its partitions were left out, because they are being resynced or are unreadable. */
  readonly partial: boolean;
}

/** Estimates how much of its quota a bucket uses, in the same way as {@link logicalUsage}. */
export function quotaUsedBytes(replicas: readonly QuotaUsage[]): number {
  const figures = replicas.map((one) => ({ ...one, keys: 0, tombstones: 0, sampled: false }));
  return logicalUsage(figures)?.bytes ?? 0;
}

export function totalUsage(parts: readonly Usage[]): Usage {
  const sum = (field: keyof Usage): number =>
    parts.reduce((all, part) => all + (part[field] ?? 0), 0);
  const historyBytes = sum("historyBytes");
  return {
    keys: sum("keys"),
    bytes: sum("bytes"),
    tombstones: sum("tombstones"),
    ...(historyBytes > 0 && { historyBytes }),
  };
}

export function scaledUsage(
  { keys, bytes, tombstones, historyBytes = 0 }: Usage,
  factor: number,
): Usage {
  return {
    keys: Math.round(keys * factor),
    bytes: Math.round(bytes * factor),
    tombstones: Math.round(tombstones * factor),
    ...(historyBytes > 0 && { historyBytes: Math.round(historyBytes * factor) }),
  };
}

/**
 * Estimates a bucket's logical size, in which each key counts once: the mean of the counted partitions, times the number
 * of partitions. If all members are counted, each partition occurs N times and the result is exact. Otherwise it is
 * still unbiased, because keys are placed by hash.
 *
 * @returns undefined if no partition was counted
 */
export function logicalUsage(replicas: readonly ReplicaUsage[]): Usage | undefined {
  const counted = replicas.reduce((sum, { partitions }) => sum + partitions, 0);
  return counted === 0 ? undefined : scaledUsage(totalUsage(replicas), PARTITION_COUNT / counted);
}
