import { byName } from "../../format.ts";

/** A hue and a lightness offset. The light or dark theme supplies the rest of the colour. */
export interface Tint {
  /** In degrees. */
  readonly hue: number;
  /** The lightness offset. */
  readonly shade: number;
}

interface Placed {
  readonly id: string;
  readonly zone: string | undefined;
}

/** Blue, the hue at which the first zone starts. */
const FIRST_HUE = 262;
/** The fraction of a zone's hue range that its members use. The rest separates the zones. */
const USED = 0.68;
/** The golden ratio: its multiples modulo 1 are well spread for any count. */
const GOLDEN = 0.618_034;
const SHADES = [0, 0.075, -0.07] as const;

/**
 * Gives the members of a zone similar colours, which shows whether the replicas of a key are in different zones. Adding
 * a member at the end of a zone does not change the other colours.
 */
export function tintsOf(members: readonly Placed[]): ReadonlyMap<string, Tint> {
  const zones = [...new Set(members.map(({ zone }) => zone))].toSorted(byName);
  const part = 360 / zones.length;
  const sorted = members.toSorted((a, b) => byName(a.id, b.id));
  return new Map(
    zones.flatMap((zone, at) =>
      sorted
        .filter((member) => member.zone === zone)
        .map(({ id }, index): [string, Tint] => {
          const within = zones.length === 1 ? index * GOLDEN : ((index * GOLDEN) % 1) * USED;
          return [
            id,
            {
              hue: Math.round((FIRST_HUE + part * (at + within)) % 360),
              shade: SHADES[index % SHADES.length] ?? 0,
            },
          ];
        }),
    ),
  );
}
