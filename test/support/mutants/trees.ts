import type { Mutant } from "./mutant.ts";

/** Mutants of the Merkle trees. */
export const TREES: Readonly<Record<string, Mutant>> = {
  "commit-skips-tree": {
    breaks: "a commit that contains no client write leaves the Merkle tree unchanged",
    seeds: 50,
    first: 2,
    checkers: ["liveness"],
    file: "src/node/replica/store/commit-queue",
    find: "commit.isChanged && commit.isConfirmed",
    replace:
      "commit.isChanged && commit.isConfirmed && commit.writers.some((it) => it.isClientWrite)",
  },
  "stale-tree-trusted": {
    breaks: "after a power loss, a node trusts trees whose journal has a gap",
    file: "src/node/replica/store/trees/tree-journal",
    find: "journal.length !== Math.min(forest.sequence, RING_ENTRIES)",
    replace: "false",
  },
  "tombstone-collected-on-equal-trees": {
    breaks: "equal trees count as a scrub pass, so a wrong tree resurrects a deleted value",
    file: "src/node/maintenance/repair/scrub",
    find: "await this.#compareTimeSlice(pass.next);",
    replace:
      'void (this.#isComplete = this.trees.view.peers.every((it) => it.result === "verified"));',
    also: [
      // A pass that begins before the members' fences are known would otherwise still compare the records.
      {
        file: "src/node/maintenance/repair/scrub",
        find: "await this.#compareTimeSlice((await this.#repairOnlyCursor.load()) ?? START);",
        replace: "undefined;",
      },
      {
        file: "src/node/wiring/maintenance",
        find: "this.#networkTasks = [",
        replace: "this.scrub.trees = this.treeExchange; this.#networkTasks = [",
      },
    ],
  },
};
