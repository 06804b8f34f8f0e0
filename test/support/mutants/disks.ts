import { withoutAssertions, type Mutant } from "./mutant.ts";

const UNCHECKED_COMMITS = withoutAssertions("src/node/replica/store/commit-queue");
const FSYNC_OFF: Mutant = {
  breaks: "writes are acknowledged before they are on disk",
  seeds: 50,
  checkers: ["durability", "regular", "monotonic-reads"],
  file: "src/node/replica/store/batch-durability",
  // Metadata stays durable. Otherwise a power cut could take the bucket with it, and leave nothing to check.
  find: "if (!needsFsync(content))",
  replace: "if (metadata.length === 0)",
  also: [UNCHECKED_COMMITS],
};

/** Mutants of the handling of data loss, corruption and disk errors. */
export const DISKS: Readonly<Record<string, Mutant>> = {
  "fsync-off": FSYNC_OFF,
  // For real disks. A node stores its timestamp ceiling about every 100 ms, and that fsync also covers the records before
  // it. So a power cut may find nothing to lose in `fsync-off`.
  "fsync-and-ceiling-off": {
    ...FSYNC_OFF,
    breaks: "writes are acknowledged seconds before they are on disk",
    also: [
      UNCHECKED_COMMITS,
      {
        file: "src/node/wiring/node",
        find: "store.put(Directory.ceilingWrite(ceiling))",
        replace: "Promise.resolve()",
      },
    ],
  },
  "storage-error-as-refusal": {
    breaks: "a write whose fsync failed is reported as rejected, although a restart may find it",
    checkers: ["outcome-honesty"],
    file: "src/node/replica/store/commit-queue",
    find: 'const OUTCOME_UNKNOWN: Failure = { kind: "unknown", reason: "storage-error" };',
    replace: 'const OUTCOME_UNKNOWN: Failure = { kind: "refused", reason: "stopping" };',
  },
  "timestamp-ceiling-lost-at-restart": {
    breaks:
      "a restarted node assigns timestamps from its wall clock alone, and may repeat earlier ones",
    file: "src/node/replica/store/directory",
    find: "const ceiling = ceilingBytes === undefined ? NO_TIMESTAMP : parseCeiling(ceilingBytes);",
    replace: "const ceiling = NO_TIMESTAMP;",
  },
  "checksum-off": {
    breaks: "a stored record is trusted despite a wrong checksum",
    checkers: ["unwritten"],
    file: "src/core/version/record",
    find: "return hasValidChecksum(key, bytes)",
    replace: "return true",
  },
  "full-disk-not-reopened": {
    breaks: "after a full disk writes are acknowledged behind the torn end of the log",
    checkers: ["durability", "regular", "monotonic-reads", "write-order"],
    file: "src/node/replica/store/store",
    find: "await storage.reopen();",
    replace: "",
  },
  "reads-served-during-resync": {
    breaks: "a wiped node serves reads and timestamp queries before its resync",
    file: "src/node/cluster/resync/resync",
    find: "return this.#resyncState.isInSync(partition) && this.hasWaitedForPeers;",
    replace: "return true;",
  },
  "interim-directory-displaces-disk": {
    breaks: "nodes that start without their disks invalidate them, and then wait for each other",
    file: "src/node/cluster/resync/probation",
    find: '"over" = "waiting";',
    replace: '"over" = "over";',
    // The cluster never recovers.
    checkers: ["broken"],
    workload: "unmounts",
    seeds: 30,
  },
  "disk-rollback-undetected": {
    breaks: "the directory history that peers keep of a node is ignored",
    file: "src/node/cluster/resync/resync-state",
    find: "if (!isRetired && this.#isContradictedBy(remembered))",
    replace: "if (false)",
  },
  "peer-disk-state-lost-at-restart": {
    breaks: "a restarted node forgets what its peers had announced to it",
    file: "src/node/cluster/resync/peer-directories",
    find: "if (isDirectoryState(state))",
    replace: "if (false)",
  },
  "peer-counted-before-heartbeat": {
    breaks:
      "a node counts itself in a quorum with peers that have not yet reported its directory history",
    checkers: ["regular"],
    file: "src/core/membership/liveness",
    find: "if (!hasSentHeartbeat)",
    replace: "if (false)",
  },
  "salvage-without-resync": {
    breaks: "a salvaged data directory is treated as the original, with nothing missing",
    file: "src/node/cluster/resync/salvage",
    find: "const count = { kept: 0, damaged: 0, gaps: 0 };",
    replace:
      'const count = { kept: 0, damaged: 0, gaps: 0 }; const own = ["identity", "position", "resync"].map(metaKey); const values = await from.getMany(own); await to.batch(own.map((key, i) => ({ key, value: values[i] })), { sync: true });',
  },
  "repair-before-writes-ended": {
    breaks:
      "a corrupt record is repaired from replicas that have not yet received its acknowledged writes",
    checkers: ["regular"],
    file: "src/node/maintenance/repair/damage-repair",
    find: "retryMs: RETRY_MS }, this.#waitMs)",
    replace: "retryMs: RETRY_MS }, 0)",
  },
  "repair-from-one-replica": {
    breaks: "a corrupt record is replaced by that of a single other replica, even if it is older",
    checkers: ["durability", "regular", "monotonic-reads", "write-order"],
    file: "src/node/maintenance/repair/repair-read",
    find: "const needed = peersNeeded(set);",
    replace: "const needed = 1;",
  },
  "quarantined-record-served": {
    breaks: "later writes to a corrupt record are read as if nothing had been lost",
    checkers: ["regular", "monotonic-reads"],
    file: "src/node/replica/store/stored-records",
    find: 'return { kind: "quarantined", record: stored.record };',
    replace: 'return { kind: "full", record: stored.record };',
  },
};
