import type { Mutant } from "./mutant.ts";

/** Mutants of the consensus on the cluster configuration, and of the configuration lease. */
export const CLUSTER_CONFIG: Readonly<Record<string, Mutant>> = {
  "config-decided-by-one-vote": {
    breaks: "a single vote decides the next cluster configuration",
    file: "src/node/cluster/config/majority-changes",
    find: "if (votes.granted >= votes.needed)",
    replace: "if (votes.granted >= 1)",
  },
  "generation-check-off": {
    breaks: "a replica takes a request for a removed bucket as one for the new bucket of that name",
    file: "src/node/cluster/peers/generation-check",
    find: "if (version === config.version && !isSenderStale)",
    replace: "if (true)",
  },
  "removal-stamp-ignores-operations": {
    breaks: "an operation that began before a removal passes for one that began after it",
    file: "src/core/messages/envelope",
    find: "drained ?? removals.last",
    replace: "removals.last",
  },
  "reused-name-not-purged": {
    breaks: "a rolled-back member adopts a new bucket while it stores records of the old one",
    file: "src/node/cluster/config/config-manager",
    find: "await this.prepare?.(clusterConfig);",
    replace: ";",
  },
  "accepted-config-ignored": {
    breaks: "a proposer replaces a configuration that may already be decided with its own",
    file: "src/node/cluster/config/majority-changes",
    find: "(vote.granted ? (vote.accepted ?? []) : [])",
    replace: "[]",
  },
  "vote-lost-at-restart": {
    breaks: "a restarted member forgets which configuration it had accepted",
    file: "src/node/cluster/config/ballots",
    find: "return new Ballots(modules, entry);",
    replace: "return new Ballots(modules, undefined);",
  },
  "wiped-member-votes": {
    breaks: "a member votes although it has lost the data directory that its vote is bound to",
    file: "src/node/cluster/config/majority-changes",
    find: "vote.granted && isVoter(clusterConfig, id, vote)",
    replace: "vote.granted",
  },
  "config-lease-ignored": {
    breaks: "a partitioned node keeps using a configuration that a majority may have replaced",
    checkers: ["regular"],
    file: "src/node/cluster/membership/config-lease",
    find: "return clock.now() < this.#until.at && clock.wallMs() < this.#until.wallMs;",
    replace: "return true;",
  },
  "config-change-skips-lease-wait": {
    breaks:
      "a change takes effect while members that missed it still use the previous configuration",
    checkers: ["regular"],
    file: "src/node/cluster/config/majority-changes",
    find: "while (this.#versionInEffect < clusterConfig.version)",
    replace: "while (false)",
  },
  "n-lowered-without-transfer": {
    breaks: "when N is lowered, the remaining replicas are assumed to store everything",
    checkers: ["regular"],
    file: "src/core/layout/layout",
    find: "return isLoweringN ? after :",
    replace: "return",
  },
  "transfer-waits-for-dead-member": {
    breaks: "a transfer waits for data from members that are permanently dead",
    file: "src/core/layout/layout",
    find: ".filter((node) => !this.isDead(node))",
    replace: "",
  },
};
