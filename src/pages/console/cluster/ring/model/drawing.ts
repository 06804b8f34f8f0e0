import { PARTITION_TURN, sectorPath, shorterWay, swirlPath, type Sector } from "./geometry.ts";
import type { Owner, Ring, Slot } from "./owners.ts";

/** Radii, in a view box of 1000 by 1000. */
export const RADIUS = {
  zones: 136,
  arcs: [150, 228],
  links: [234, 362],
  ghost: 12,
  partitions: 470,
  marks: [476, 488],
} as const;

/** The total height of all tracks, and the maximum height of one. */
const TRACKS_HEIGHT = 84;
const TRACK_HEIGHT_MAX = 40;
const TRACK_GAP = 2.5;
/** The gap between cells, as a fraction of one partition's angle. */
const CELL_GAP = 0.1;

/** The radii of a track. Track i shows replica i of each partition; track 0 is the outermost. */
export function trackOf(track: number, count: number): Pick<Sector, "inner" | "outer"> {
  const height = Math.min(TRACK_HEIGHT_MAX, TRACKS_HEIGHT / count);
  const outer = RADIUS.partitions - track * height;
  return { outer, inner: outer - height + Math.min(TRACK_GAP, height / 4) };
}

export function innermost(count: number): number {
  return trackOf(count - 1, count).inner;
}

export function partitionSector(partition: number, radii: Pick<Sector, "inner" | "outer">): Sector {
  const from = (partition + CELL_GAP / 2) * PARTITION_TURN;
  return { ...radii, from, to: from + (1 - CELL_GAP) * PARTITION_TURN };
}

/** A member's cells as one path: either those that it keeps, or those that it loses in the current rebalance. */
export function cellsPath({ slots }: Ring, id: string, isLosing: boolean): string {
  const count = tracksOf(slots);
  return slots
    .map(({ losing, now }, partition) => {
      const track = now.indexOf(id);
      if (track < 0 || losing.includes(id) !== isLosing) return "";
      return sectorPath(partitionSector(partition, trackOf(track, count)));
    })
    .join("");
}

/** The cells that a member gains, drawn inside the ring until the rebalance ends. */
export function gainsPath({ slots }: Ring, id: string): string {
  const top = innermost(tracksOf(slots)) - 4;
  return slots
    .map(({ gaining }, partition) => {
      const track = gaining.indexOf(id);
      if (track < 0) return "";
      const outer = top - track * RADIUS.ghost;
      return sectorPath(partitionSector(partition, { outer, inner: outer - RADIUS.ghost + 2 }));
    })
    .join("");
}

export function tracksOf(slots: Ring["slots"]): number {
  return Math.max(1, ...slots.map(({ now }) => now.length));
}

/** Selects the partitions to which a member gets a line. */
type Linked = (slot: Slot, id: string) => boolean;

export const holds: Linked = ({ gaining, now }, id) => now.includes(id) || gaining.includes(id);
export const isFirst: Linked = ({ now }, id) => now[0] === id;
export const gains: Linked = ({ gaining }, id) => gaining.includes(id);

/** Curves from a member to its partitions. They fan out in the order of the partitions, so that they do not cross. */
export function linksPath({ slots }: Ring, { from, id, to }: Owner, isLinked: Linked): string {
  const centre = (from + to) / 2;
  const turnsOf = (partition: number): number =>
    shorterWay(centre, (partition + 0.5) * PARTITION_TURN);
  const partitions = slots
    .flatMap((slot, partition) => (isLinked(slot, id) ? [partition] : []))
    .toSorted((a, b) => turnsOf(a) - turnsOf(b));
  const [start, end] = RADIUS.links;
  return partitions
    .map((partition, index) => {
      const turn = from + ((index + 0.5) / partitions.length) * (to - from);
      const target = { radius: end, turn: centre + turnsOf(partition) };
      return swirlPath({ radius: start, turn }, target);
    })
    .join("");
}
