import type { Mutant } from "./mutant.ts";

/** Faults of the history of keys. The model in `test/unit/coordinator/key-history` must detect each within `seeds`. */
export const KEY_HISTORY_MUTANTS: ReadonlyMap<string, Mutant> = new Map(
  Object.entries({
    "history-ignores-outdated-records": {
      breaks:
        "a read of the history misses a version that a lagging replica still has as its record",
      file: "src/core/key-history/slice",
      find: "add(each.version, each.replacedAt);",
      replace: "void each;",
      seeds: 30,
    },
    "history-ignores-late-versions": {
      breaks: "a version that arrives after its successor, as in a resync, is not recorded",
      file: "src/node/replica/store/key-commit",
      find: "this.#noteLoser(record, fence);",
      replace: "",
      seeds: 30,
    },
    "history-reads-one-replica": {
      breaks: "a read of the history meets no write quorum",
      file: "src/coordinator/key-history/key-replicas",
      find: "const needed = logsNeeded(replicas);",
      replace: "const needed = 1;",
      seeds: 30,
    },
    "history-shows-abandoned-proposals": {
      breaks: "every version that a replica of a strong key has replaced counts as decided",
      file: "src/coordinator/key-history/key-history",
      find: "lineage?.isDecided(stored) ?? true;",
      replace: "lineage?.isDecided(stored) || true;",
      seeds: 30,
    },
    "history-lacks-large-values": {
      breaks: "the entry of a separately stored value is made from its metadata",
      file: "src/node/replica/store/key-commit",
      find: 'this.replaced !== undefined && stored.kind === "metadata";',
      replace: "false;",
      seeds: 30,
    },
    "history-is-collected-early": {
      breaks: "entries are collected like other tombstones",
      file: "src/core/key-history/coverage",
      find: "watermark - span",
      replace: "watermark",
      seeds: 30,
    },
  }),
);
