import { compact } from "./compact.ts";
import { join, type Written } from "./merge.ts";
import { countsOf, remove, unitsOf, type State } from "./state.ts";

/** Half of the safe integers, which leaves room for the additions of concurrent writers. */
const ADDED_MAX = 2 ** 52;

/** One call's change to a key. An amount of Infinity removes all units. */
export type Edit =
  | { readonly kind: "add" | "remove"; readonly amounts: ReadonlyMap<string, number> }
  | { readonly kind: "clear" };

interface Source {
  /** The same for every retry of the change. */
  readonly id: string;
  /** The state that a removal applies to, if it is an earlier one. */
  readonly seen?: State | undefined;
}

/** What to write so as to change `state`. It consumes the states. @throws RangeError if a count would grow too large */
export function applyEdit(state: State, edit: Edit, { id, seen }: Source): Written {
  // The earlier copy may be on too few replicas, so a retry still writes the state. That write needs another id, which
  // cannot bring the additions back once the first is folded.
  const isRetry = state.changes.has(id);
  if (!isRetry) {
    remove(seen ?? state, removedBy(edit, seen ?? state));
    if (seen !== undefined) join(state, seen);
  }
  const additions = edit.kind === "add" && !isRetry ? edit.amounts : new Map<string, number>();
  checkRoom(state, additions);
  compact(state);
  return { state, change: { id: isRetry ? `${id}+` : id, additions } };
}

function removedBy(edit: Edit, state: State): ReadonlyMap<string, number> {
  if (edit.kind === "clear") return countsOf(state);
  if (edit.kind === "remove") return edit.amounts;
  // The new tag of a set's item takes the place of its old ones.
  const replaced = state.type === "set" ? edit.amounts.keys() : [];
  return new Map(Array.from(replaced, (item) => [item, Infinity]));
}

function checkRoom(state: State, additions: ReadonlyMap<string, number>): void {
  const totals = new Map(additions);
  for (const [item, { added }] of unitsOf(state)) {
    const total = totals.get(item);
    if (total !== undefined) totals.set(item, total + added);
  }
  if (totals.values().some((total) => total > ADDED_MAX))
    throw new RangeError("the additions to one item would exceed 2^52 in total");
}
