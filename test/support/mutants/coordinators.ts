import type { Mutant } from "./mutant.ts";

/** Mutants of coordinator-only nodes and their leases. */
export const COORDINATORS: Readonly<Record<string, Mutant>> = {
  "coordinator-resurrects-deleted-key": {
    breaks: "a coordinator resurrects a value that it had read before the delete",
    checkers: ["no-resurrection", "regular"],
    file: "src/node/cluster/peers/replica-handlers",
    find: "keyWatermark(clusterConfig(), key, highestWatermark(record.mode))",
    replace: "undefined",
  },
  "coordinators-not-waited-for": {
    breaks: "a new R or W takes effect while a coordinator still uses the previous one",
    file: "src/node/cluster/membership/coordinators",
    find: "return Math.min(unknownMs, ...quiet);",
    replace: "return Infinity;",
    checkers: ["regular"],
  },
  "coordinator-trusts-unverified-disk": {
    breaks: "a coordinator treats records that a rolled-back disk is missing as absent",
    file: "src/node/cluster/peers/peer-server",
    find: "isQuery && !this.#modules.isDirectoryVerified()",
    replace: "false",
    checkers: ["regular"],
  },
};
