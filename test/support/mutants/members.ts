import type { Mutant } from "./mutant.ts";

/** Mutants of membership, failure detection, clock checks and partition ownership. */
export const MEMBERS: Readonly<Record<string, Mutant>> = {
  "clock-guard-off": {
    breaks: "a node coordinates although it knows that its clock is unsafe",
    file: "src/node/cluster/membership/clock-guard",
    find: 'throw new KvError("clock-unsafe", this.#problem, { retryAfterMs: RETRY_AFTER_MS });',
    replace: "",
  },
  "epoch-ignored": {
    breaks: "a node serves requests made under another layout, so quorums need not overlap",
    checkers: ["regular"],
    file: "src/node/cluster/peers/peer-server",
    find: "if (!areCompatible(epoch, layout.epoch) || (isFar && !isServedInAnyEpoch)) {",
    replace: "if (false) {",
  },
  "rebalance-quorums-not-enlarged": {
    breaks: "quorums are not enlarged while a partition moves, so they need not overlap",
    seeds: 50,
    first: 8,
    workload: "members",
    checkers: ["regular", "monotonic-reads", "write-order", "durability"],
    file: "src/core/layout/replica-set",
    find: "const extra = list.length - n;",
    replace: "const extra = 0;",
  },
  "rebalance-skips-transfer": {
    breaks: "a node takes over partitions without copying them",
    seeds: 50,
    first: 8,
    workload: "members",
    checkers: ["regular", "monotonic-reads", "write-order", "durability"],
    file: "src/node/maintenance/transfer/inbound-transfers",
    find: "left: gainedBy(clusterConfig, this.#id)",
    replace: "left: []",
  },
  "running-operations-ignored": {
    breaks: "a node reports that its operations of an earlier layout have ended while they run",
    checkers: ["regular"],
    file: "src/coordinator/admission/running-operations",
    find: "this.#cohorts = [...this.#cohorts.filter(({ count }) => count > 0), this.#newest];",
    replace: "",
  },
  "silent-member-not-waited-for": {
    breaks: "a transfer starts although a member that does not respond may still run a write",
    checkers: ["regular"],
    file: "src/core/plans/drain",
    find: 'return { node: member, why: "unreachable" };',
    replace: "return undefined;",
  },
  "coordinator-operations-ignored": {
    breaks: "a transfer waits for a coordinator-only node's lease, but not for its operations",
    checkers: ["regular"],
    file: "src/node/cluster/membership/coordinators",
    find: "LEASE_EXPIRY_MS + options.requestTimeoutMaxMs",
    replace: "LEASE_EXPIRY_MS",
  },
  "removed-member-still-writes": {
    breaks: "a member that has left gets a write acknowledged during the next transfer",
    checkers: ["regular"],
    file: "src/node/cluster/membership/peer-connections",
    find: 'transfer?.stage === "moving" ? [] : former',
    replace: "former",
  },
  "silent-replicas-waited-for": {
    breaks: "an unresponsive peer is never suspected, and no hedged request is sent",
    seeds: 20,
    mode: "strong",
    workload: "lone-faults",
    checkers: ["liveness"],
    file: "src/core/membership/failure-detector",
    find: "this.#silent = true;",
    replace: "this.#silent = false;",
    also: [
      {
        file: "src/core/membership/failure-detector",
        find: 'now < this.#lateUntil ? "late" : "prompt"',
        replace: '"prompt"',
      },
      {
        file: "src/coordinator/engine/hedge-timer",
        find: "covered >= unanswered.length",
        replace: "true",
      },
    ],
  },
  "new-format-before-finalisation": {
    breaks:
      "records are stored in a format that the previous release cannot read, before finalisation",
    seeds: 50,
    first: 2,
    workload: "upgrade",
    checkers: ["durability", "regular", "monotonic-reads", "convergence", "liveness"],
    file: "src/core/version/version-fields",
    find: "export const FLAGS_KNOWN =",
    replace: "export const FLAGS_KNOWN = 128 |",
    also: [
      {
        file: "src/core/version/version-fields",
        find: "content === undefined ? FLAG_TOMBSTONE : 0",
        replace: "content === undefined ? FLAG_TOMBSTONE : 128",
      },
    ],
  },
};
