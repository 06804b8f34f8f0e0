import type { Mutant } from "./mutant.ts";

/** Mutants of the messages that keys share. */
export const BATCHES: Readonly<Record<string, Mutant>> = {
  "group-write-counts-messages": {
    breaks: "a replica's response acknowledges every key of a group, even those that it refused",
    file: "src/coordinator/engine/fan-out",
    find: "const own = responseAt(response, at);",
    replace:
      "const own = response.kind === 'ok' && this.phase.name === 'write' ? { kind: 'ok', value: 'applied' } : responseAt(response, at);",
  },
  "group-read-skips-repair": {
    breaks: "a key of a group whose digests differ is returned without repair",
    seeds: 50,
    first: 2,
    workload: "batches",
    checkers: ["regular", "monotonic-reads"],
    file: "src/core/quorum/read-quorum",
    find: "finalAction(): ReadAction {",
    replace:
      "finalAction(): ReadAction { if (this.isGrouped && this.#known[0]) return { kind: 'respond', record: this.#known[0].record };",
    also: [
      {
        file: "src/coordinator/quorum/quorum-read",
        find: "const first = readsNeeded(plan);",
        replace: "const first = readsNeeded(plan); quorum.isGrouped = plan.smallOnly;",
      },
    ],
  },
  "shared-read-reuses-result": {
    breaks: "a single read shares the response to a read that began before it arrived",
    seeds: 20,
    workload: "bursts",
    checkers: ["regular", "monotonic-reads"],
    file: "src/coordinator/engine/fan-out",
    find: "const own = responseAt(response, at);",
    replace:
      "const own = this.phase.name === 'read' && round.opContext.batch === undefined ? ((this.#scheduler.responses ??= {})[[message.node, message.isDigest, round.item].join()] ??= responseAt(response, at)) : responseAt(response, at);",
  },
  "group-ignores-known-write": {
    breaks: "a retried write of a group is applied again although a replica knows its write id",
    seeds: 20,
    first: 3,
    workload: "batches",
    checkers: ["one-effect"],
    file: "src/coordinator/lww/write",
    find: "if (witnesses.length > 0)",
    replace: "if (witnesses.length > 0 && plan.opContext.batch === undefined)",
  },
  "group-shares-first-timestamp": {
    breaks: "every key of a group is ordered after the newest timestamp of the first key",
    seeds: 50,
    first: 2,
    workload: "batches",
    checkers: ["write-order", "regular"],
    file: "src/coordinator/lww/write",
    find: "recordAbove(plan, query, assigned)",
    replace:
      "recordAbove(plan, { newest: (plan.opContext.newest ??= query.newest), recent: query.recent }, assigned)",
  },
};
