import type { Mutant } from "./mutant.ts";

/** What followers of a bucket are told. */
export const CHANGES: Readonly<Record<string, Mutant>> = {
  "position-in-another-directory": {
    breaks: "a position in the log of a lost directory counts in the one that took its place",
    file: "src/node/replica/log-reader",
    find: "position?.directory === directory.state.directoryId",
    replace: "position !== undefined",
    also: [
      {
        // Numbers begin at the present time, which alone would tell most directories apart.
        file: "src/node/store/change-log",
        find: "const lease = modules.clock.wallMs();",
        replace: "const lease = 0;",
      },
    ],
  },
  "changes-of-too-few-members": {
    breaks: "followers are told what one member too few has logged",
    file: "src/core/changes/coverage",
    find: "return Math.max(r, n - w + 1) + extra;",
    replace: "return Math.max(r, n - w + 1) + extra - 1;",
  },
  "copies-not-logged": {
    breaks: "what a replica copies is in no log, even if followers have not heard of it",
    file: "src/node/store/change-log",
    find: "if (isCopy && isLww && merged.stamp <= alike)",
    replace: "if (isCopy)",
  },
  "deletes-forgotten-early": {
    breaks: "a delete is forgotten although followers may not have heard of it",
    file: "src/node/tombstone-gc/sweeper",
    find: "if (properties?.changesSince === undefined)",
    replace: "if (true)",
  },
  "expiries-not-told": {
    breaks: "nobody hears of values that expire",
    seeds: 100,
    workload: "followers",
    checkers: ["followers"],
    file: "src/node/changes/expiries",
    find: 'kind: "expiry", expired, ',
    replace: 'kind: "expiry", expired: [], ',
  },
  "changes-unsettled": {
    breaks: "followers are told what a single replica holds, which may never come about",
    seeds: 100,
    workload: "followers",
    checkers: ["followers"],
    file: "src/core/changes/replica-versions",
    find: "return held.outlines.filter((outline) => digestOf(outline) === digest).length >= holders;",
    replace: "return true;",
  },
};
