import { fold, newestOf, oldestFirst, type State } from "./state.ts";

// What a state keeps of its past. docs/reference/sets-and-counts.md says what happens beyond each limit.

/** A retry is recognised while its change is one of this many. */
const CHANGES_MAX = 32;
/** This many tombstones stay, and also all that are newer than the oldest listed change. */
const TOMBSTONES_KEPT = 32;
/**
 * An origin without units proves to a stale state that its units were removed. It stays until this many others have
 * written since. A key has at most 7 replicas, so a state is that stale only if it has missed 9 new actors or more.
 */
const LATER_ORIGINS_MAX = 16;

/** Prepares a state to be stored with one more change. */
export function compact(state: State): void {
  for (const [id, change] of oldestFirst(state).slice(0, 1 - CHANGES_MAX)) fold(state, id, change);
  dropTombstones(state);
  dropIdleOrigins(state);
}

function dropTombstones(state: State): void {
  const tombstones = [...state.origins.values()].flatMap(({ tallies }) =>
    [...tallies]
      .filter(([, { left }]) => left === 0)
      .map(([item, { last }]) => ({ tallies, item, last })),
  );
  const listedSince = oldestFirst(state)[0]?.[1].stamp.timestamp ?? 0;
  // Another state may already have folded that change into the tombstone, and the two tallies must be of one run.
  const isListed = (item: string) => state.changes.values().some(({ units }) => units.has(item));
  const dropped =
    state.type === "set"
      ? tombstones
      : tombstones
          .toSorted((a, b) => b.last - a.last)
          .slice(TOMBSTONES_KEPT)
          .filter(({ item, last }) => last < listedSince && !isListed(item));
  for (const { tallies, item } of dropped) tallies.delete(item);
}

function dropIdleOrigins(state: State): void {
  const now = newestOf(state);
  const listed = new Set(Array.from(state.changes.values(), ({ stamp }) => stamp.origin));
  const all = [...state.origins.values()];
  for (const [name, origin] of state.origins) {
    if (listed.has(name) || origin.tallies.values().some(({ left }) => left > 0)) {
      origin.idleSince = undefined;
      continue;
    }
    const since = (origin.idleSince ??= now);
    const later = all.filter(({ newest }) => newest > since);
    if (later.length >= LATER_ORIGINS_MAX) state.origins.delete(name);
  }
}
