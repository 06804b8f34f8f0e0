import { byName } from "../../format.ts";

/** A member on the inner circle. The length of its arc is proportional to the partitions that it owns. */
export interface MemberArc {
  readonly id: string;
  readonly zone: string | undefined;
  readonly from: number;
  readonly to: number;
}

interface Owner {
  readonly id: string;
  readonly zone: string | undefined;
  /** The number of partitions that the member owns or will own. */
  readonly held: number;
}

/** The gaps between members and between zones, in turns. */
const GAP = 0.003;
const ZONE_GAP = 0.014;
/** The minimum arc, as a fraction of an equal share, so that a small member stays visible. */
const SHARE_LEAST = 0.4;

/** Lays out the members around the circle, grouped by zone. */
export function arcsOf(members: readonly Owner[]): readonly MemberArc[] {
  const sorted = members.toSorted((a, b) => byName(a.zone, b.zone) || byName(a.id, b.id));
  const zones = new Set(members.map(({ zone }) => zone)).size;
  const zoneGap = zones > 1 ? ZONE_GAP : 0;
  const gap = members.length > 1 ? GAP : 0;
  const equal = members.reduce((sum, { held }) => sum + held, 0) / members.length;
  const sizeOf = ({ held }: Owner): number => Math.max(held, equal * SHARE_LEAST, 1);
  const unit =
    (1 - gap * members.length - zoneGap * zones) /
    sorted.reduce((sum, member) => sum + sizeOf(member), 0);
  let at = (gap + zoneGap) / 2;
  return sorted.map((member, index) => {
    const from = at;
    const to = from + sizeOf(member) * unit;
    const isLast = sorted[index + 1]?.zone !== member.zone;
    at = to + gap + (isLast ? zoneGap : 0);
    return { id: member.id, zone: member.zone, from, to };
  });
}
