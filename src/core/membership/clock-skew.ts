import { majority } from "../buckets/bucket.ts";
import type { NodeId } from "../ids.ts";
import { certainlyExceeds, type ClockOffset } from "./peer-clock.ts";

/**
 * Checks this node's clock against the other members': it is unsafe if it differs from a majority of all members.
 * Neither its own clock nor one that could not be read counts against it, so a node that reaches no peers keeps
 * serving. In a two-node cluster, neither clock is ever unsafe, because two nodes cannot determine which is wrong.
 *
 * @returns the members whose clocks contradict this node's; empty if it is safe
 */
export function disagreeingClocks(
  offsets: ReadonlyMap<NodeId, ClockOffset>,
  { members, clockOffsetMaxMs }: { readonly members: number; readonly clockOffsetMaxMs: number },
): readonly NodeId[] {
  const skewed = [...offsets].filter(([, offset]) => certainlyExceeds(offset, clockOffsetMaxMs));
  return skewed.length < majority(members) ? [] : skewed.map(([node]) => node);
}
