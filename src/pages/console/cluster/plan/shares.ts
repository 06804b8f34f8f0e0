import type { Plan } from "../../../../client/calls/plan-calls.ts";
import { percentOf } from "../../../../health/plans/uneven.ts";

export function shareText(partitions: number): string {
  if (partitions === 0) return "–";
  const text = percentOf(partitions);
  return text === "0%" ? "under 1%" : text;
}

const NAMED_MAX = 3;

/** Describes the members that copy the most, without a full stop. */
export function copyingText({ holdings }: Pick<Plan, "holdings">): string {
  const most = new Map<string, number>();
  for (const { id, toCopy } of holdings.flatMap(({ members }) => members)) {
    most.set(id, Math.max(toCopy, most.get(id) ?? 0));
  }
  const copying = [...most].filter(([, toCopy]) => toCopy > 0).toSorted(([, a], [, b]) => b - a);
  if (copying.length === 0) return "none";
  // Buckets with fewer replicas need less.
  const atMost = holdings.length > 1 ? "up to " : "";
  // Naming one more member is no longer than writing "1 more".
  const named = copying.length === NAMED_MAX + 1 ? copying : copying.slice(0, NAMED_MAX);
  const texts = named.map(([id, toCopy], index) =>
    index === 0
      ? `${id} copies ${atMost}${shareText(toCopy)} of the keys`
      : `${id} ${shareText(toCopy)}`,
  );
  const others = copying.slice(named.length);
  const rest = others[0] && `${others.length} more up to ${shareText(others[0][1])}`;
  return [...texts, ...(rest === undefined ? [] : [rest])].join(", ");
}
