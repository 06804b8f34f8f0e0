import type { BucketName, NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Member } from "../layout/member.ts";
import type { ReplicaSizes } from "../layout/replica-set.ts";

/** The changes that the current rebalance makes, in the form of a plan. */
interface RequestedChanges {
  readonly join: readonly Member[];
  /** Excludes members declared dead. */
  readonly leave: readonly NodeId[];
  readonly dead: readonly NodeId[];
  /** Remaining members that get a different zone or weight, with the new values. */
  readonly adjust: readonly Member[];
  readonly sizes: ReadonlyMap<BucketName, ReplicaSizes>;
}

/**
 * Reconstructs the operator's plan for display, because the configuration stores only its target.
 * @returns undefined if no rebalance is in progress
 */
export function planInProgress({ buckets, layout }: ClusterConfig): RequestedChanges | undefined {
  // `fullMembers` are the members before the rebalance, and `transfer.to` those after it.
  const { fullMembers, transfer } = layout;
  if (transfer === undefined) return undefined;
  const { dead = [], to } = transfer;
  const before = new Map(fullMembers.map((member) => [member.id, member]));
  const after = new Set(to.map(({ id }) => id));
  const left = fullMembers.map(({ id }) => id).filter((id) => !after.has(id));
  const isAdjusted = (member: Member): boolean => {
    const known = before.get(member.id);
    if (known === undefined) return false;
    return known.zone !== member.zone || weightOf(known) !== weightOf(member);
  };
  return {
    join: to.filter(({ id }) => !before.has(id)),
    leave: left.filter((id) => !dead.includes(id)),
    dead,
    adjust: to.filter(isAdjusted),
    sizes: new Map([...buckets].flatMap(([name, { next }]) => (next ? [[name, next]] : []))),
  };
}

function weightOf({ weight = 1 }: Pick<Member, "weight">): number {
  return weight;
}
