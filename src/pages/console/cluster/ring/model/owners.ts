import type { Layout } from "../../../../../core/layout/layout.ts";
import type { Bucket } from "../../../../../core/layout/replica-set.ts";
import { arcsOf, type MemberArc } from "./member-arcs.ts";
import { tintsOf, type Tint } from "./tints.ts";

/** Names up to this length fit into the ring for any number of members. */
const SHORT = 5;

/** The replicas of one partition. */
export interface Slot {
  /** The replicas in preference order. During a rebalance, these are the old replicas. */
  readonly now: readonly string[];
  /** The members that become replicas in the rebalance. */
  readonly gaining: readonly string[];
  /** The members that stop being replicas in the rebalance. */
  readonly losing: readonly string[];
}

export interface Owner extends MemberArc {
  /** The member's name, shortened to the part that differs from the other names. */
  readonly label: string;
  readonly tint: Tint;
  readonly weight: number;
  readonly transition: "stays" | "joins" | "leaves";
  /** The number of partitions that the member owns. */
  readonly now: number;
  /** The number of partitions that it owns after the rebalance. */
  readonly next: number;
}

export interface Ring {
  /** In their order on the circle. */
  readonly owners: readonly Owner[];
  readonly slots: readonly Slot[];
}

/** Computes the partition ownership of a bucket, now and after the current rebalance. */
export function ringOf(layout: Layout, bucket: Pick<Bucket, "n" | "next">): Ring {
  const slots = Array.from({ length: layout.partitionCount }, (_, partition): Slot => {
    const now = layout.currentReplicas(partition, bucket);
    const next = layout.nextReplicas(partition, bucket);
    return {
      now,
      gaining: next.filter((id) => !now.includes(id)),
      losing: now.filter((id) => !next.includes(id)),
    };
  });
  const after = new Map(
    (layout.transfer?.to ?? layout.members).map((member) => [member.id, member]),
  );
  const members = layout.members.map((member) => {
    const { id, weight = 1, zone } = after.get(member.id) ?? member;
    const now = slots.filter((slot) => slot.now.includes(id)).length;
    const gains = slots.filter(({ gaining }) => gaining.includes(id)).length;
    const losses = slots.filter(({ losing }) => losing.includes(id)).length;
    const transition = after.has(id) ? (layout.isFullMember(id) ? "stays" : "joins") : "leaves";
    return {
      id,
      zone,
      weight,
      transition,
      now,
      next: now + gains - losses,
      held: Math.max(now, now + gains - losses),
    } as const;
  });
  const [tints, labels] = [tintsOf(members), labelsOf(members.map(({ id }) => id))];
  const known = new Map(members.map((member) => [member.id as string, member]));
  const owners = arcsOf(members).flatMap((arc): Owner[] => {
    const [member, tint] = [known.get(arc.id), tints.get(arc.id)];
    if (member === undefined || tint === undefined) return [];
    const { transition, next, now, weight } = member;
    return [{ ...arc, label: labels.get(arc.id) ?? arc.id, tint, weight, transition, now, next }];
  });
  return { owners, slots };
}

/**
 * Shortens long names with a common prefix, such as `quorate-0` and `quorate-1`, to the part after the last common
 * hyphen.
 */
export function labelsOf(names: readonly string[]): ReadonlyMap<string, string> {
  const [first = ""] = names;
  const isLong = names.length > 1 && names.some((name) => name.length > SHORT);
  let common = isLong ? first.lastIndexOf("-") + 1 : 0;
  while (common > 0 && !names.every((name) => name.startsWith(first.slice(0, common)))) {
    common = common < 2 ? 0 : first.lastIndexOf("-", common - 2) + 1;
  }
  return new Map(names.map((name) => [name, name.slice(common)]));
}
