import type { Mutant } from "./mutant.ts";

/** Mutants of the rounds that the keys of a batch share. */
export const BATCHES: Readonly<Record<string, Mutant>> = {
  "group-write-counts-messages": {
    breaks: "a replica's response acknowledges every key of a group, even those that it refused",
    file: "src/coordinator/rounds/shared-rounds",
    find: "const keyResponse = responseAt(response, at);",
    replace:
      "const keyResponse = response.kind === 'ok' && this.#round.name === 'write' ? { kind: 'ok', value: 'applied' } : responseAt(response, at);",
  },
  "group-read-skips-repair": {
    breaks: "a key of a group whose digests differ is returned without repair",
    seeds: 50,
    first: 2,
    workload: "batches",
    checkers: ["regular", "monotonic-reads"],
    file: "src/coordinator/sessions/client-read",
    find: 'if (action?.kind !== "respond")',
    replace:
      "if (action?.kind === 'fetch') action = { kind: 'respond', record: replies.find(({ response }) => response.value?.record)?.response.value.record }; if (action?.kind !== 'respond')",
    also: [
      {
        file: "src/coordinator/sessions/client-read",
        find: "const action =",
        replace: "let action =",
      },
    ],
  },
  "shared-read-reuses-result": {
    breaks: "a single read shares the result of a read that began before it arrived",
    seeds: 20,
    workload: "bursts",
    checkers: ["regular", "monotonic-reads"],
    file: "src/coordinator/batching/shared-reads",
    find: "protocol.readFrom(operation, replies, modules)",
    replace:
      "((this.results ??= {})[key.join()] ??= protocol.readFrom(operation, replies, modules))",
  },
  "group-ignores-known-write": {
    breaks: "a retried write of a group is applied again although a replica knows its write id",
    seeds: 20,
    first: 3,
    workload: "batches",
    checkers: ["one-effect"],
    file: "src/coordinator/batching/write-group",
    find: "query.witnesses.length > 0",
    replace: "false",
  },
  "group-shares-first-timestamp": {
    breaks: "every key of a group is ordered after the newest timestamp of the first key",
    seeds: 50,
    first: 2,
    workload: "batches",
    checkers: ["write-order", "regular"],
    file: "src/coordinator/batching/write-group",
    find: "recordAbove(plan, query, assigned)",
    replace:
      "recordAbove(plan, { newest: queried[0].query.newest, recent: query.recent }, assigned)",
  },
};
