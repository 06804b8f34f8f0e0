import type { Mutant } from "./mutant.ts";

/** Which of them notices a delete that is gone depends on what replaced the key. */
const OF_DELETES = [
  "no-resurrection",
  "regular",
  "monotonic-reads",
  "durability",
  "convergence",
  "write-order",
  "liveness",
];

/** When something may be forgotten: deletes that all replicas have, and versions that have expired. */
export const DELETES: Readonly<Record<string, Mutant>> = {
  "expiry-by-local-clock": {
    breaks: "a coordinator judges expiry by its own clock alone, and so revives versions",
    file: "src/coordinator/sessions/client-read",
    find: "modules.timestamps.latest(found.clock)",
    replace: "modules.timestamps.reading()",
  },
  "clock-of-first-replica-forgotten": {
    breaks: "a read that fetches records judges expiry without the clock of whoever sent the first",
    file: "src/core/quorum/read-quorum",
    find: "if (earlier.#clock > this.#clock)",
    replace: "if (false)",
  },
  "deletes-forgotten-by-age": {
    breaks: "a replica drops a delete that is old enough, whatever the others hold",
    seeds: 100,
    first: 20,
    workload: "forgetting",
    checkers: OF_DELETES,
    file: "src/node/tombstone-gc/sweeper",
    find: "const clusterWatermark = clusterWatermarkNow();",
    replace:
      "const clusterWatermark = 2048 * (this.#modules.clock.wallMs() - this.#options.forgetAfterMs);",
  },
  "fence-not-learnt": {
    breaks: "writes by a slow clock are stamped below what was forgotten, and refused",
    file: "src/node/node",
    find: "fence: () => tombstoneGc.highestFence",
    replace: "fence: () => 0",
  },
  "copied-directory-keeps-the-forgotten": {
    breaks: "what a rolled-back directory holds of deleted keys is there again",
    checkers: OF_DELETES,
    file: "src/node/resync/missed-keys",
    find: "if (highestFence() === NO_TIMESTAMP)",
    replace: "if (true)",
  },
  "copied-directory-without-floor": {
    breaks: "a directory that was copied cannot tell another one what was forgotten",
    checkers: ["no-resurrection", "regular", "convergence"],
    file: "src/node/ownership",
    find: "onCopied: () => tombstoneGc.copied()",
    replace: "onCopied: async () => {}",
  },
  "floor-before-the-disk": {
    breaks: "a floor is raised over writes that a loss of power takes back",
    file: "src/node/store/commit-queue",
    find: "await this.#modules.storage.flush();",
    replace: "void 0;",
  },
};
