import type { Plan } from "../../client/calls/plan-calls.ts";
import { queryQuorumMin } from "../../core/buckets/quorum-sizes.ts";

interface Guarantees {
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly durability?: string;
  readonly readRepair?: string;
  readonly changes?: string;
}

export interface Losses {
  /** One sentence each. */
  readonly lost: readonly string[];
  /** Whether durability and consistency are at least as strong as before, as when R or W is raised. */
  readonly isAvailabilityOnly: boolean;
}

export interface WeakenedBucket extends Losses {
  readonly name: string;
}

export function weakenedBuckets(
  { sizes, to }: Pick<Plan, "sizes" | "to">,
  buckets: readonly (Guarantees & { readonly name: string })[],
): readonly WeakenedBucket[] {
  const planned = new Map(Object.entries(sizes));
  return buckets.flatMap((bucket) => {
    const after = planned.get(bucket.name);
    const losses = lostGuarantees(bucket, after ?? bucket, to.length);
    return losses.lost.length === 0 ? [] : [{ name: bucket.name, ...losses }];
  });
}

/**
 * What a bucket no longer guarantees after a change.
 *
 * @param members of the cluster after the change
 */
export function lostGuarantees(before: Guarantees, after: Guarantees, members: number): Losses {
  const share = after.n >= members ? "all" : `about ${Math.round((100 * after.n) / members)}%`;
  const lost: string[] = [];
  if (after.n < before.n) {
    lost.push(`Replicas of each key drop from ${before.n} to ${after.n}; the others are deleted.`);
  }
  if (after.n === 1 && before.n > 1) {
    lost.push(`One lost disk permanently loses ${share} of the keys.`);
  } else if (after.w < before.w) {
    const disks = after.w === 1 ? "One lost disk" : `${after.w} lost disks`;
    lost.push(`${disks} can lose acknowledged writes; currently that takes ${before.w}.`);
  }
  const [tolerated, toleratedBefore] = [failuresTolerated(after), failuresTolerated(before)];
  if (tolerated < toleratedBefore) {
    const requests = after.r === after.n ? "reads and writes" : "writes";
    lost.push(
      tolerated === 0
        ? `One node that is down stops ${requests} for ${share} of the keys.`
        : `The number of nodes that may be down drops from ${toleratedBefore} to ${tolerated}.`,
    );
  }
  if (before.r + before.w > before.n && after.r + after.w <= after.n) {
    lost.push("A read can miss an acknowledged write, because R + W no longer exceeds N.");
  }
  if (isMonotonic(before) && !isMonotonic(after)) {
    lost.push("A read can return an older version than the read before it.");
  }
  if (before.durability === "sync" && after.durability === "async") {
    lost.push("A power failure can lose acknowledged writes.");
  }
  if (before.changes === "on" && after.changes === "off") {
    lost.push("The change feed stops, and its subscribers have to start from a new snapshot.");
  }
  return { lost, isAvailabilityOnly: tolerated < toleratedBefore && lost.length === 1 };
}

/** How many replicas of a key may be down while both reads and writes succeed. */
function failuresTolerated({ n, r, w }: Guarantees): number {
  return n - Math.max(r, w, queryQuorumMin({ n, r, w }));
}

function isMonotonic({ n, r, readRepair }: Guarantees): boolean {
  return 2 * r > n && readRepair !== "background";
}
