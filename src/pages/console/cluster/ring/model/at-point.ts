import { RADIUS } from "./drawing.ts";
import type { Focus } from "../focus.ts";
import { turnOf, type Point } from "./geometry.ts";
import type { Ring } from "./owners.ts";

/**
 * Hit-tests a point. Everything outside the member arcs selects the partition at that angle, which makes partitions
 * easy to hit.
 */
export function focusAt(point: Point, { owners, slots }: Ring): Focus | undefined {
  const radius = Math.hypot(point.x, point.y);
  const [inner, outer] = RADIUS.arcs;
  if (radius < inner || radius > RADIUS.marks[1]) return undefined;
  const turn = turnOf(point);
  if (radius > outer) return { kind: "partition", partition: Math.floor(turn * slots.length) };
  const member = owners.find(({ from, to }) => from <= turn && turn < to);
  return member && { kind: "member", id: member.id };
}
