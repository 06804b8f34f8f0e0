import { majority } from "../buckets/bucket.ts";
import type { NodeId } from "../ids.ts";
import type { ClockOffset } from "./peer-clock.ts";

/** Whether the two clocks certainly differ by more than the limit. */
function isOff({ offsetMs, errorMs }: ClockOffset, clockOffsetMaxMs: number): boolean {
  return Math.abs(offsetMs) - errorMs > clockOffsetMaxMs;
}

/**
 * Judges this node's clock by those of the other members: it is unsafe when it differs from the clocks of a
 * majority of all members. The node's own clock never counts against itself, and neither does a clock that was
 * not read. A node that hears from nobody therefore goes on. In a cluster of two, neither clock is ever found
 * unsafe, because two nodes cannot tell which of them is wrong.
 *
 * @returns the members whose clocks contradict this node's; nobody when it is safe.
 */
export function clocksAgainst(
  offsets: ReadonlyMap<NodeId, ClockOffset>,
  { members, clockOffsetMaxMs }: { readonly members: number; readonly clockOffsetMaxMs: number },
): readonly NodeId[] {
  const against = [...offsets].filter(([, offset]) => isOff(offset, clockOffsetMaxMs));
  return against.length < majority(members) ? [] : against.map(([node]) => node);
}
