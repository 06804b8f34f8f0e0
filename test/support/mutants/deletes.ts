import type { Mutant } from "./mutant.ts";

/** Which checker detects a lost tombstone depends on what replaced the key. */
const TOMBSTONE_CHECKERS = [
  "no-resurrection",
  "regular",
  "monotonic-reads",
  "durability",
  "convergence",
  "write-order",
  "liveness",
];

/** Mutants of tombstone garbage collection and expiry. */
export const DELETES: Readonly<Record<string, Mutant>> = {
  "expiry-by-local-clock": {
    breaks: "a coordinator decides expiry by its own clock alone, and so revives versions",
    file: "src/coordinator/sessions/client-read",
    find: "modules.timestamps.latest(found.clock)",
    replace: "modules.timestamps.reading()",
  },
  "expiry-ignores-first-replica-clock": {
    breaks:
      "a read that fetches records decides expiry without the clock of the first replica that responded",
    file: "src/core/quorum/read-quorum",
    find: "if (earlier.#clock > this.#clock)",
    replace: "if (false)",
  },
  "tombstones-collected-by-age": {
    breaks: "a replica drops a tombstone by age alone, whatever the other replicas store",
    seeds: 100,
    first: 20,
    workload: "forgetting",
    checkers: TOMBSTONE_CHECKERS,
    file: "src/node/maintenance/tombstone-gc/sweeper",
    find: "const clusterWatermark = clusterWatermarkNow();",
    replace: "const clusterWatermark = 2048 * (this.#modules.clock.wallMs() - this.forgetAfterMs);",
    also: [
      {
        file: "src/node/maintenance/tombstone-gc/sweeper",
        find: "this.#modules = modules;",
        replace: "this.#modules = modules; this.forgetAfterMs = options.forgetAfterMs;",
      },
    ],
  },
  "fence-not-queried": {
    breaks: "a lagging clock gives writes timestamps below the GC watermark, and they are rejected",
    file: "src/node/wiring/node",
    find: "fence: () => tombstoneGc.highestFence",
    replace: "fence: () => 0",
  },
  "resync-keeps-deleted-keys": {
    breaks: "a rolled-back data directory resurrects deleted keys",
    checkers: TOMBSTONE_CHECKERS,
    file: "src/node/cluster/resync/local-only-keys",
    find: "if (highestFence() === NO_TIMESTAMP && !mayHaveReusedName)",
    replace: "if (true)",
  },
  "copied-directory-without-watermark": {
    breaks: "a resynced data directory cannot pass on what was garbage-collected",
    checkers: ["no-resurrection", "regular", "convergence"],
    file: "src/node/wiring/ownership",
    find: "onCopied: () => this.tombstoneGc.onCopied()",
    replace: "onCopied: async () => {}",
  },
  "ballots-not-fenced": {
    breaks:
      "a replica that has collected a register accepts a ballot that it had promised to reject",
    file: "src/node/replica/queued-vote",
    find: "timestampOfBallot(ballot) > fence() ?",
    replace: "true ?",
    also: [
      {
        // The proposer would not even try the ballot, which hides the replica's fault from the schedule.
        file: "src/coordinator/sequencer/strong/pre-promised",
        find: "promisedAt <= windowLimits().agedUpTo",
        replace: "false",
      },
    ],
  },
  "registers-not-compared": {
    breaks: "the GC watermark passes a register whose replicas differ",
    file: "src/node/maintenance/repair/scrub",
    find: "properties.n > 1",
    replace: 'properties.n > 1 && properties.mode === "lww"',
  },
  "first-version-below-its-ballot": {
    breaks: "a fencing token decreases after the register was collected",
    file: "src/coordinator/sequencer/strong/prepared",
    find: "timestampOfBallot(ballot) - 1",
    replace: "0",
  },
  "resync-keeps-collected-register": {
    breaks: "a rolled-back data directory resurrects a deleted strong key",
    file: "src/node/cluster/resync/local-only-keys",
    find: "if (bucket === undefined) continue;",
    replace: 'if (bucket?.mode !== "lww") continue;',
  },
  "promise-hides-collected-register": {
    breaks: "a resync takes a source's empty register for proof that the key was not collected",
    file: "src/node/cluster/resync/local-only-keys",
    find: "!isEmptyRegister(remote, highestFence())",
    replace: "true",
  },
  "pruned-above-watermark": {
    breaks:
      "a version vector is pruned above the GC watermark, while a replica still has a superseded value",
    seeds: 50,
    mode: "siblings",
    workload: "forgetting",
    checkers: ["false-siblings"],
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "prunableUpTo(plan.limits, modules.pruningWatermark())",
    replace: "assigned.timestamp - 1",
  },
  "pruned-by-age-of-version": {
    breaks:
      "an actor is pruned because its last version is old, although that was only just superseded",
    checkers: ["false-siblings"],
    file: "src/core/version/siblings/siblings-record",
    find: "supersededAt > watermark",
    replace: "discarded > watermark",
  },
  "resync-keeps-collected-siblings": {
    breaks: "a rolled-back data directory brings back a collected siblings key",
    checkers: ["false-siblings"],
    file: "src/node/cluster/resync/local-only-keys",
    find: "yield { key, correction }",
    replace: "continue",
  },
  "resync-trusts-rewritten-key": {
    breaks: "a resync keeps the superseded values of a siblings key that its sources also have",
    checkers: ["false-siblings"],
    file: "src/node/cluster/resync/local-only-keys",
    find: "yield { key, correction }",
    replace: "if (remote === undefined) yield { key, correction }",
  },
  "watermark-before-fsync": {
    breaks: "the GC watermark advances past writes that a power loss can undo",
    file: "src/node/replica/store/commit-queue",
    find: "await this.#modules.storage.flush();",
    replace: "void 0;",
  },
};
