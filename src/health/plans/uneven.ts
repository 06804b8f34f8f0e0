import type { Plan } from "../../client/calls/plan-calls.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";

/** A member is reported once it owns more than this multiple of its fair share. */
const NOTED_FACTOR = 1.25;

/**
 * Reports members that will own more keys than their weight implies. Spreading replicas across zones takes priority over
 * weights, so a member that is alone in its zone may have to store every key.
 */
export function unevenNotes({ holdings, to }: Plan): readonly string[] {
  const weights = to.reduce((sum, { weight }) => sum + weight, 0);
  const zones = new Map(to.map(({ id, zone }) => [id, zone]));
  if (new Set(zones.values()).size < 2) return [];
  return holdings.flatMap(({ members, nextN }) => {
    const heavy = members.flatMap(({ id, next }) => {
      const weight = to.find((member) => member.id === id)?.weight ?? 0;
      const fair = Math.min(PARTITION_COUNT, (nextN * PARTITION_COUNT * weight) / weights);
      if (next <= fair * NOTED_FACTOR) return [];
      const zone = zones.get(id) ?? null;
      const where = zone === null ? "no zone" : `zone ${zone}`;
      return [`${id} in ${where} ${percentOf(next)} instead of ${percentOf(fair)}`];
    });
    if (heavy.length === 0) return [];
    return [
      `The zones are uneven, so with N=${nextN} some members store more keys than their weights imply: ${heavy.join(", ")}. Add members to their zones to even this out.`,
    ];
  });
}

export function percentOf(partitions: number): string {
  return `${Math.round((100 * partitions) / PARTITION_COUNT)}%`;
}
