import type { Mutant } from "./mutant.ts";

/** What members grant to nodes that coordinate only. */
export const COORDINATORS: Readonly<Record<string, Mutant>> = {
  "coordinator-revives-the-forgotten": {
    breaks: "a value comes back that a coordinator had read before it was deleted",
    checkers: ["no-resurrection", "regular"],
    file: "src/node/peers/peer-server",
    find: "to.isCoordinator ? highestWatermark() : undefined",
    replace: "undefined",
  },
  "coordinators-not-waited-for": {
    breaks: "another R or W counts while a coordinator still goes by the former ones",
    file: "src/node/membership/coordinators",
    find: "return Math.min(unknownMs, ...quiet);",
    replace: "return Infinity;",
    checkers: ["regular"],
  },
  "coordinator-believes-the-unheard": {
    breaks: "a coordinator takes what a rolled-back disk lacks for absent",
    file: "src/node/peers/peer-server",
    find: "QUERIES.has(request.kind) && !isVouchedFor()",
    replace: "false",
    checkers: ["regular"],
  },
};
