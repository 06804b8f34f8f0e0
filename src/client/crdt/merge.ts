import type { Stamp } from "./origin.ts";
import {
  fold,
  hasSeen,
  newestOf,
  oldestFirst,
  originIn,
  runOf,
  type Change,
  type CrdtType,
  type NewChange,
  type Origin,
  type State,
  type Tally,
} from "./state.ts";

/** What one write stores: the state that its writer had read, less what it removes, and its own change. */
export interface Written {
  readonly state: State;
  readonly change: NewChange;
}

export interface Stamped extends Written {
  readonly stamp: Stamp;
}

/**
 * Merges the values of one read into `state`, and consumes them. The states come first: a writer need not have seen the
 * earlier changes of the origin that stored its write, and only all values together have them.
 */
export function mergeSiblings(state: State, siblings: readonly Stamped[]): State {
  const own = siblings.map((sibling) => ({ ...sibling.change, stamp: unseenStampOf(sibling) }));
  for (const sibling of siblings) join(state, sibling.state);
  for (const { id, additions, stamp } of own.filter((change) => !hasSeen(state, change.stamp))) {
    const origin = originIn(state, stamp.origin);
    origin.newest = Math.max(origin.newest, stamp.timestamp);
    origin.idleSince = undefined;
    noteCreation(state, stamp.timestamp);
    const units = new Map(Array.from(additions, ([item, n]) => [item, { added: n, left: n }]));
    const known = state.changes.get(id);
    if (known === undefined) state.changes.set(id, { stamp, units });
    else known.stamp = laterOf(known.stamp, stamp);
  }
  return state;
}

/**
 * No writer can have seen its own version, unless the value was copied from a key whose timestamps were ahead of the
 * node's clock. Until that clock catches up, changes get another origin, or they would count as seen and removed.
 */
function unseenStampOf({ state, stamp }: Stamped): Stamp {
  let unseen = stamp;
  while (hasSeen(state, unseen)) unseen = { ...unseen, origin: `${unseen.origin}+` };
  return unseen;
}

/** Adds to `state` all that `other` has added and removed. It consumes `other`. */
export function join(state: State, other: State): void {
  for (const [id, theirs] of other.changes) {
    const ours = state.changes.get(id);
    if (ours !== undefined) joinChange(ours, theirs);
  }
  if (other.createdAt !== undefined) noteCreation(state, other.createdAt);
  foldAsFarAs(state, other);
  foldAsFarAs(other, state);
  const context = { type: state.type, now: Math.max(newestOf(state), newestOf(other)) };
  for (const [id, change] of other.changes) {
    if (!state.changes.has(id)) state.changes.set(id, change);
  }
  for (const [name, theirs] of other.origins) {
    const ours = state.origins.get(name);
    state.origins.set(name, ours === undefined ? theirs : joinOrigin(ours, theirs, context));
  }
}

function noteCreation(state: State, timestamp: number): void {
  state.createdAt = Math.min(state.createdAt ?? Infinity, timestamp);
}

function joinChange(ours: Change, theirs: Change): void {
  ours.stamp = laterOf(ours.stamp, theirs.stamp);
  for (const [item, units] of ours.units) {
    units.left = Math.min(units.left, theirs.units.get(item)?.left ?? 0);
  }
}

/**
 * A retried write can be stored twice. It counts under the stamp of the copy that a read returns: the read omits the
 * earlier one, so a state may seem to have seen and removed that.
 */
function laterOf(a: Stamp, b: Stamp): Stamp {
  if (a.timestamp !== b.timestamp) return a.timestamp > b.timestamp ? a : b;
  return a.origin > b.origin ? a : b;
}

/** Folds the changes that `other` has seen and no longer lists, so that the tallies of both can be compared. */
function foldAsFarAs(state: State, other: State): void {
  for (const [id, change] of oldestFirst(state)) {
    if (other.changes.has(id) || !hasSeen(other, change.stamp)) continue;
    // If this change began the other's tally, all earlier units were removed, and ours must count from there too.
    const { origin } = change.stamp;
    for (const item of change.units.keys()) {
      if (other.origins.get(origin)?.tallies.get(item)?.run === runOf(id))
        state.origins.get(origin)?.tallies.delete(item);
    }
    fold(state, id, change);
  }
}

/** Only the side that is ahead can have units that the other has not seen, so the result has its tallies. */
function joinOrigin(a: Origin, b: Origin, { type, now }: { type: CrdtType; now: number }): Origin {
  const [ahead, behind] = a.newest >= b.newest ? [a, b] : [b, a];
  for (const [item, tally] of ahead.tallies) {
    const other = behind.tallies.get(item);
    const hadUnits = tally.left > 0 || (other?.left ?? 0) > 0;
    const unseen = tally.last <= behind.newest ? 0 : addedAfter(other, tally, type);
    tally.left = Math.min(tally.left, (other?.left ?? 0) + unseen);
    if (tally.left === 0) tally.last = hadUnits ? now : Math.max(tally.last, other?.last ?? 0);
  }
  if (behind.idleSince === undefined) ahead.idleSince = undefined;
  return ahead;
}

/**
 * How many units of `later` were added after `earlier`. Say that both had 5 apples. One side removes them, and the other
 * adds 2 and folds them, so that its tally has 7. Only the tombstone's `added` of 5 shows that 2 must stay. Without it,
 * all count as new, which never loses an addition. In a set, one new unit is as good as all.
 */
function addedAfter(earlier: Tally | undefined, later: Tally, type: CrdtType): number {
  if (type === "set" || earlier?.run !== later.run) return later.added;
  return Math.max(0, later.added - earlier.added);
}
