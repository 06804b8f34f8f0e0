import type { ExplainedReplica, KeyExplanation } from "../../client/responses/key-explanation.ts";

/**
 * What makes the replicas of a key hold the same.
 *
 * - `read`: a read of so many replicas, which writes the newest to those that lack it. One that is down must not keep the
 *   others from being repaired.
 * - `propose`: a write of a strong key whose condition never holds. It changes nothing, but it tells every replica what the
 *   key holds; a read would be content with a majority that agrees.
 * - `nothing`: they hold the same already.
 * - `impossible`: none of them answers.
 */
export type Repair =
  | { readonly kind: "read"; readonly r: number }
  | { readonly kind: "propose" | "nothing" | "impossible" };

export function repairOf({ mode, replicas }: KeyExplanation): Repair {
  const answering = replicas.filter(({ answer }) => answer === "ok");
  if (answering.length === 0) return { kind: "impossible" };
  if (answering.every(({ inSync }) => inSync)) return { kind: "nothing" };
  return mode === "strong" ? { kind: "propose" } : { kind: "read", r: answering.length };
}

/**
 * Whether a repair that was begun may still go on. The answer to the read or write comes earlier where the bucket repairs
 * in the background, or where a majority decides.
 */
export function isRepairing({ mode, readRepair, replicas }: KeyExplanation): boolean {
  return (
    (readRepair === "background" || mode === "strong") &&
    replicas.some(({ answer, inSync }) => answer === "ok" && !inSync)
  );
}

/** Nodes whose record has changed. */
export function changedReplicas(before: KeyExplanation, after: KeyExplanation): readonly string[] {
  const held = new Map(before.replicas.map((replica) => [replica.node, replica]));
  return after.replicas
    .filter((replica) => isChanged(held.get(replica.node), replica))
    .map(({ node }) => node);
}

function isChanged(before: ExplainedReplica | undefined, after: ExplainedReplica): boolean {
  if (before?.answer !== "ok" || after.answer !== "ok") return false;
  return before.record?.digest !== after.record?.digest;
}
