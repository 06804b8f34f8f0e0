import type { Mutant } from "./mutant.ts";

/** Mutants of the change feed. */
export const CHANGES: Readonly<Record<string, Mutant>> = {
  "feed-position-of-lost-disk-accepted": {
    breaks: "a change feed position from a lost data directory is accepted by its replacement",
    file: "src/node/replica/log-reader",
    find: "position?.directory === directory.state.directoryId",
    replace: "position !== undefined",
    also: [
      {
        // Sequence numbers start at the current time, which alone would distinguish most data
        // directories.
        file: "src/node/replica/store/change-log",
        find: "const lease = modules.clock.wallMs();",
        replace: "const lease = 0;",
      },
    ],
  },
  "feed-quorum-too-small": {
    breaks: "subscribers receive changes from one member too few",
    file: "src/core/buckets/quorum-sizes",
    find: "return Math.max(r, n - storedW + 1);",
    replace: "return Math.max(r, n - w + 1) - 1;",
  },
  "shared-page-goes-by-first-entry": {
    breaks:
      "a subscriber that shares a page misses a key that changed both before and after its cursor",
    file: "src/node/replica/log-reader",
    find: "entry.last = number;",
    replace: "entry.last = entry.number;",
  },
  "partial-page-passes-skipped-entry": {
    breaks: "a change that was skipped while its partition had no quorum is never delivered",
    file: "src/core/changes/partial-progress",
    find: "first ? first.number - 1 : number",
    replace: "number",
  },
  "copies-not-logged": {
    breaks:
      "records that a replica copies are not logged, even if subscribers have not received them",
    file: "src/node/replica/store/change-log",
    find: "if (isCopy && isLww && merged.timestamp <= othersWatermark && mirror?.inbound === undefined)",
    replace: "if (isCopy)",
  },
  "tombstone-collected-before-delivery": {
    breaks: "a tombstone is garbage-collected before subscribers can have received it",
    file: "src/node/maintenance/tombstone-gc/sweeper",
    find: "if (properties?.changesSince === undefined)",
    replace: "if (true)",
  },
  "expiries-not-reported": {
    breaks: "subscribers are not notified of expired values",
    seeds: 100,
    workload: "followers",
    checkers: ["followers"],
    file: "src/node/replica/changes/expiries",
    find: 'kind: "expiry", expired, ',
    replace: 'kind: "expiry", expired: [], ',
  },
  "feed-delivers-unreplicated-write": {
    breaks:
      "subscribers receive a version that only one replica stores, which may never take effect",
    file: "src/core/changes/replica-versions",
    find: "return records.filter(hasMerged).length >= holders;",
    replace: "return true;",
  },
};
