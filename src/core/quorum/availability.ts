import { queryQuorumMin, withExtra } from "../buckets/quorum-sizes.ts";
import { dependsOnConfig, type ReplicaSet } from "../layout/replica-set.ts";

// Predicts from the state of the members whether a read or a write could meet its quorum, for health reports and the
// CLI. No request depends on it.

/** Members that are fully or partly unavailable, grouped by what they cannot do. */
export interface Absent {
  /** Unreachable, as seen by the queried node that reaches the most members. */
  readonly down: ReadonlySet<string>;
  /** Resyncing: they serve no reads in at least some partitions. */
  readonly unread: ReadonlySet<string>;
  /** Read-only: they accept no writes. */
  readonly full: ReadonlySet<string>;
}

export interface Conditions {
  readonly mode: string;
  readonly absent: Absent;
  /** Whether enough members are up to renew the coordinator's configuration lease. */
  readonly hasMajority: boolean;
}

/** Why a read or a write cannot meet its quorum. */
export type Obstacle =
  /** `query` is the timestamp query phase of a write. */
  | {
      readonly kind: "read" | "write" | "query";
      readonly needed: number;
      readonly available: number;
    }
  | { readonly kind: "lease" };

/** @returns undefined if a read with this R can succeed in the partition */
export function readObstacle(
  replicas: ReplicaSet,
  r: number,
  conditions: Conditions,
): Obstacle | undefined {
  const { down, unread } = conditions.absent;
  return shortage("read", r, replicas, [down, unread]) ?? leaseObstacle(r, replicas, conditions);
}

/** @returns undefined if a write with this W can succeed in the partition */
export function writeObstacle(
  replicas: ReplicaSet,
  w: number,
  conditions: Conditions,
): Obstacle | undefined {
  const { down, unread } = conditions.absent;
  return (
    shortage("write", w, replicas, unwritable(conditions)) ??
    // A write first asks replicas for the key's newest timestamp, which needs them to serve reads.
    shortage("query", queryQuorumMin({ ...replicas, w }), replicas, [down, unread]) ??
    leaseObstacle(w, replicas, conditions)
  );
}

/** The members that acknowledge no write. A resyncing replica stores writes, but cannot vote in a strong bucket. */
export function unwritable({ absent, mode }: Conditions): readonly ReadonlySet<string>[] {
  const { down, full, unread } = absent;
  return mode === "strong" ? [down, full, unread] : [down, full];
}

function shortage(
  kind: "read" | "write" | "query",
  size: number,
  replicas: ReplicaSet,
  excluded: readonly ReadonlySet<string>[],
): Obstacle | undefined {
  const needed = withExtra(size, replicas);
  const available = replicas.list.filter((id) => !excluded.some((ids) => ids.has(id))).length;
  return available < needed ? { kind, needed, available } : undefined;
}

function leaseObstacle(
  size: number,
  replicas: ReplicaSet,
  { hasMajority }: Conditions,
): Obstacle | undefined {
  return hasMajority || !dependsOnConfig(size, replicas) ? undefined : { kind: "lease" };
}
