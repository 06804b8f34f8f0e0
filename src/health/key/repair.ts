import type { ExplainedReplica, KeyExplanation } from "../../client/responses/key-explanation.ts";

/**
 * The operation that brings the replicas of a key in sync.
 *
 * - `read`: a read from `r` replicas, whose read repair updates the stale ones. `r` counts only the replicas that
 *   respond, so one that is down does not block the repair of the others.
 * - `propose`: a write to a strong key with a condition that never holds. It changes nothing, but sends the current
 *   value to every replica; a read would return as soon as a majority agrees.
 * - `nothing`: the replicas are already in sync.
 * - `impossible`: no replica responds.
 */
export type Repair =
  | { readonly kind: "read"; readonly r: number }
  | { readonly kind: "propose" | "nothing" | "impossible" };

export function repairOf({ mode, replicas }: KeyExplanation): Repair {
  const responding = replicas.filter(({ answer }) => answer === "ok");
  if (responding.length === 0) return { kind: "impossible" };
  if (responding.every(({ inSync }) => inSync)) return { kind: "nothing" };
  return mode === "strong" ? { kind: "propose" } : { kind: "read", r: responding.length };
}

/**
 * Whether a repair may still be in progress. The read or write returns before all replicas are repaired if the bucket
 * uses background read repair, or is strong and so needs only a majority.
 */
export function isRepairing({ mode, readRepair, replicas }: KeyExplanation): boolean {
  return (
    (readRepair === "background" || mode === "strong") &&
    replicas.some(({ answer, inSync }) => answer === "ok" && !inSync)
  );
}

export function changedReplicas(before: KeyExplanation, after: KeyExplanation): readonly string[] {
  const previous = new Map(before.replicas.map((replica) => [replica.node, replica]));
  return after.replicas
    .filter((replica) => isChanged(previous.get(replica.node), replica))
    .map(({ node }) => node);
}

function isChanged(before: ExplainedReplica | undefined, after: ExplainedReplica): boolean {
  if (before?.answer !== "ok" || after.answer !== "ok") return false;
  return before.record?.digest !== after.record?.digest;
}
