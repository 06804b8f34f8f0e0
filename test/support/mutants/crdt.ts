import type { Mutant } from "./mutant.ts";

const file = "src/client/crdt/merge";

/** Faults of sets and counts. The model in `test/unit/client/crdt` must detect each. */
export const CRDT_MUTANTS: ReadonlyMap<string, Mutant> = new Map(
  Object.entries({
    "removal-of-listed-change-ignored": {
      breaks: "a recent addition that one side has removed comes back",
      file,
      find: "units.left = Math.min(",
      replace: "units.left = Math.max(",
    },
    "unseen-units-removed": {
      breaks: "a removal takes folded units that it has not seen",
      file,
      find: "(other?.left ?? 0) + unseen",
      replace: "other?.left ?? 0",
    },
    "tombstone-ignored": {
      breaks: "removed units come back with a concurrent addition",
      file,
      find: "later.added - earlier.added",
      replace: "later.added",
    },
    "retry-counts-again": {
      breaks: "each copy of a retried change counts",
      file,
      find: "else known.stamp = laterOf(known.stamp, stamp);",
      replace: "else state.changes.set(id + stamp.timestamp, { stamp, units });",
    },
    "folded-change-counts-again": {
      breaks: "a change that only one side has folded counts twice",
      file,
      find: "foldAsFarAs(other, state);",
      replace: "",
    },
    "idle-origin-dropped-at-once": {
      breaks: "a stale state brings back the removed units of a crashed node",
      file: "src/client/crdt/compact",
      find: "later.length >= LATER_ORIGINS_MAX",
      replace: "true",
    },
  }),
);
