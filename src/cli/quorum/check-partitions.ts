import { obstaclesOf, roleOf, stateOf, type BucketQuorums, type Role } from "./bucket-quorums.ts";
import { verdictOf, type Side, type Verdict } from "./verdict.ts";

/** Whether R and W can be met in every partition of a bucket. Its JSON form is stable. */
export interface PartitionsCheck {
  readonly partitions: number;
  readonly replicas: readonly MemberCheck[];
  readonly read: PartitionsSide;
  readonly write: PartitionsSide;
  readonly verdict: Verdict;
}

interface MemberCheck extends Role {
  readonly node: string;
  readonly state: string;
  /** The partitions of which it is a replica. */
  readonly partitions: number;
}

/** `reason` is that of the first partition that fails. */
interface PartitionsSide extends Side {
  readonly partitionsMet: number;
}

export function checkPartitions(quorums: BucketQuorums): PartitionsCheck {
  const { conditions, partitions } = quorums;
  const obstacles = partitions.map((replicas) => obstaclesOf(quorums, replicas, conditions));
  const sideOf = (side: "read" | "write"): PartitionsSide => {
    const reasons = obstacles.flatMap((obstacle) => obstacle[side] ?? []);
    const partitionsMet = partitions.length - reasons.length;
    return { met: reasons.length === 0, reason: reasons[0] ?? null, partitionsMet };
  };
  const placed = partitions.flatMap(({ list }) => list);
  const replicas = [...new Set(placed)].toSorted().map((node) => ({
    node,
    state: stateOf(node, conditions),
    ...roleOf(node, conditions),
    partitions: placed.filter((other) => other === node).length,
  }));
  const [read, write] = [sideOf("read"), sideOf("write")];
  const isDegraded = replicas.some(({ state }) => state !== "up");
  const verdict = verdictOf([read, write], isDegraded);
  return { partitions: partitions.length, replicas, read, write, verdict };
}
