// The state of a set or a map of counts. docs/design/025-sets-and-counts.md explains it.
//
// In principle, every added unit has a unique tag, and a removal takes the tags that its caller has read. A set is a map
// of counts whose additions first remove the item. To stay small, a state lists only its latest changes one by one, and
// folds the units of the others into one tally per item and origin.
//
// Invariant: a state that has a change of an origin has the effect of all earlier ones (see `origin.ts`). So one
// timestamp per origin says what it has seen, and a unit that it has seen but lacks was removed.
//
// States are mutable, and each belongs to one call.

import type { Stamp } from "./origin.ts";

export type CrdtType = "set" | "counts";

export interface Units {
  readonly added: number;
  /** Removals take the oldest units first, so those that are left are the newest. */
  left: number;
}

/** The units of one item that the folded changes of one origin have added. */
export interface Tally extends Units {
  /** Names the change that began the tally. Only tallies of the same run count `added` from the same point. */
  readonly run: string;
  /** The timestamp of the newest change in it. In a tombstone, which has nothing left, when it became one. */
  last: number;
}

export interface Origin {
  /** The state has seen all changes of this origin up to this timestamp. */
  newest: number;
  /** Since when the origin has had no units and no listed change. */
  idleSince: number | undefined;
  /** By item. */
  readonly tallies: Map<string, Tally>;
}

export interface Change {
  stamp: Stamp;
  /** What it has added, by item. */
  readonly units: Map<string, Units>;
}

export interface State {
  readonly type: CrdtType;
  /** The timestamp of the first change since the key was absent. */
  createdAt: number | undefined;
  readonly origins: Map<string, Origin>;
  /** The latest changes, by id. All copies of a retried change have the same id. */
  readonly changes: Map<string, Change>;
}

/** A write's own change. It has no stamp yet, because the node assigns that when it stores the write. */
export interface NewChange {
  readonly id: string;
  readonly additions: ReadonlyMap<string, number>;
}

const RUN_LENGTH = 4;

export function emptyState(type: CrdtType): State {
  return { type, createdAt: undefined, origins: new Map(), changes: new Map() };
}

export function hasSeen({ origins }: State, { origin, timestamp }: Stamp): boolean {
  return timestamp <= (origins.get(origin)?.newest ?? 0);
}

/** The state's logical time: the highest timestamp that it has seen. */
export function newestOf({ origins }: State): number {
  return Math.max(0, ...Array.from(origins.values(), ({ newest }) => newest));
}

export function originIn({ origins }: State, name: string): Origin {
  const origin = origins.get(name) ?? { newest: 0, idleSince: undefined, tallies: new Map() };
  origins.set(name, origin);
  return origin;
}

export function oldestFirst({ changes }: State): (readonly [id: string, change: Change])[] {
  return [...changes].toSorted(([, a], [, b]) => a.stamp.timestamp - b.stamp.timestamp);
}

/** Moves a change's units into the tallies. An origin's changes must be folded in the order of their timestamps. */
export function fold(state: State, id: string, { stamp, units }: Change): void {
  state.changes.delete(id);
  const { tallies } = originIn(state, stamp.origin);
  const now = newestOf(state);
  for (const [item, own] of units) {
    const before = tallies.get(item);
    const left = (before?.left ?? 0) + own.left;
    tallies.set(item, {
      run: before?.run ?? runOf(id),
      last: left === 0 ? now : stamp.timestamp,
      added: (before?.added ?? 0) + own.added,
      left,
    });
  }
}

export function runOf(id: string): string {
  return id.slice(0, RUN_LENGTH);
}

/** All units of the state, each with its item. */
export function* unitsOf({ origins, changes }: State): Generator<readonly [string, Units]> {
  for (const { tallies } of origins.values()) yield* tallies;
  for (const { units } of changes.values()) yield* units;
}

/** Removes up to this many units of each item, the oldest first. So two removals that saw the same units overlap. */
export function remove(state: State, amounts: ReadonlyMap<string, number>): void {
  const now = newestOf(state);
  for (const [item, amount] of amounts) {
    const parts: { units: Units; timestamp: number; tally?: Tally }[] = [];
    for (const { tallies } of state.origins.values()) {
      const tally = tallies.get(item);
      if (tally !== undefined) parts.push({ units: tally, timestamp: tally.last, tally });
    }
    for (const change of state.changes.values()) {
      const units = change.units.get(item);
      if (units !== undefined) parts.push({ units, timestamp: change.stamp.timestamp });
    }
    let wanted = amount;
    for (const { units, tally } of parts.toSorted((a, b) => a.timestamp - b.timestamp)) {
      const taken = Math.min(wanted, units.left);
      wanted -= taken;
      units.left -= taken;
      if (tally !== undefined && taken > 0 && tally.left === 0) tally.last = now;
    }
  }
}

/** The items that have units left, in order, each with their number. */
export function countsOf(state: State, pending?: NewChange): Map<string, number> {
  const counts = new Map(pending?.additions);
  for (const [item, { left }] of unitsOf(state)) {
    if (left > 0) counts.set(item, (counts.get(item) ?? 0) + left);
  }
  return new Map([...counts].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}
