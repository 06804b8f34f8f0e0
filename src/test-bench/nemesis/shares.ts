import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";

/** How many of the nodes a fault hits. */
export const SHARES = ["one", "minority", "majority", "all"] as const;
export type Share = (typeof SHARES)[number];

export function countOf(share: Share, nodes: number): number {
  const counts = {
    one: 1,
    minority: Math.max(1, (nodes - 1) >> 1),
    majority: (nodes >> 1) + 1,
    all: nodes,
  };
  return counts[share];
}

/** Picks the random nodes that a fault hits. */
export function shareOf<Node>(
  nodes: readonly Node[],
  share: Share,
  rng: SeededRng,
): readonly Node[] {
  const left = [...nodes];
  return Array.from({ length: countOf(share, nodes.length) }).flatMap(() =>
    left.splice(rng.below(left.length), 1),
  );
}
