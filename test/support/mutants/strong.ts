import { withoutAssertions, type Mutant } from "./mutant.ts";

const UNCHECKED_VOTES = [
  withoutAssertions("src/node/replica/queued-vote"),
  withoutAssertions("src/node/replica/store/key-commit"),
];

/** Mutants of the protocol that makes each key of a strong bucket a linearizable register. */
export const STRONG: Readonly<Record<string, Mutant>> = {
  "lower-ballot-promised": {
    breaks: "a replica abandons its promise for a lower ballot",
    mode: "strong",
    checkers: ["linearizable-register"],
    file: "src/core/version/strong/strong",
    find: "return ballot > promised",
    replace: "return ballot > accepted",
    also: UNCHECKED_VOTES,
  },
  "promise-not-kept": {
    breaks: "a replica accepts a ballot that it has promised to reject",
    seeds: 20,
    mode: "strong",
    checkers: ["linearizable-register"],
    file: "src/core/version/strong/strong",
    find: "proposal.accepted >= stored.promised",
    replace: "proposal !== stored",
    also: UNCHECKED_VOTES,
  },
  "promise-not-synced": {
    breaks: "a replica loses its promises in a power loss",
    mode: "strong",
    checkers: ["linearizable-register"],
    file: "src/node/replica/queued-vote",
    find: "this.at = at;",
    replace: 'this.at = at; if (this.record === undefined) this.durability = "async";',
  },
  "read-skips-accept-phase": {
    breaks: "a read or a failed write may report a version that only a minority accepted",
    seeds: 50,
    first: 2,
    mode: "strong",
    checkers: ["linearizable-register"],
    file: "src/coordinator/sequencer/strong/proposal",
    find: "const value = (applied ?? found).registerValue;",
    replace:
      "const value = (applied ?? found).registerValue; if (applied === undefined) return ({ votes: new VoteQuorum({ replicas: this.#plan.preferenceList, needed: 1 }), record: encodeStrong(this.#plan.key, { promised: prepared.ballot, accepted: prepared.ballot, registerValue: value, window: prepared.window, intents: prepared.intents }) });",
  },
  "condition-not-atomic": {
    breaks: "a condition is checked by a separate read before the write, not atomically",
    seeds: 20,
    first: 2,
    mode: "strong",
    checkers: ["linearizable-register"],
    file: "src/coordinator/strong/write",
    find: "const decided = await forward(plan, order, modules);",
    replace:
      'const { ifMatch, ifNoneMatch } = plan.write.condition ?? {}; let decided = await forward({ ...plan, action: "read" }, order, modules); const found = decided.kind === "unmet" ? viewOf(decided.record, NO_TIMESTAMP).version : undefined; const etag = found?.content === undefined ? undefined : etagOf(found); const holds = (ifMatch?.includes(etag) ?? true) && (ifNoneMatch === undefined || etag === undefined); if (decided.kind === "unmet" && holds) decided = await forward({ ...plan, write: { ...plan.write, condition: undefined } }, order, modules);',
  },
  "wiped-replica-votes": {
    breaks: "a replica votes although it may have lost its promises and accepted values",
    mode: "strong",
    checkers: ["linearizable-register"],
    file: "src/node/replica/replica",
    find: "const refusal = this.#admit(request.key);",
    replace:
      "const found = this.#admit(request.key); const refusal = found === RESYNCHRONISING ? undefined : found;",
    also: [
      {
        file: "src/node/replica/queued-vote",
        find: "isInSync ? this.#vote : OUTCOME_UNKNOWN",
        replace: "this.#vote",
      },
    ],
  },
  "strong-retry-applied-twice": {
    breaks: "a retry applies a write that has already taken effect",
    seeds: 20,
    first: 2,
    mode: "strong",
    checkers: ["one-effect", "linearizable-register"],
    file: "src/coordinator/sequencer/strong/write-batch",
    find: "const known = findEarlierAttempt(prepared, plan) ??",
    replace: "const known =",
    also: [
      {
        file: "src/coordinator/sequencer/strong/write-batch",
        find: "otherAttemptFailure(plan, prepared) ??",
        replace: "",
      },
    ],
  },
  "combined-condition-is-stale": {
    breaks: "a condition does not see the earlier writes of its proposal",
    seeds: 30,
    first: 2,
    mode: "strong",
    workload: "batches",
    checkers: ["linearizable-register", "durability"],
    file: "src/coordinator/sequencer/strong/write-batch",
    find: "if (!wouldWrite(plan, live)) {",
    replace: "if (!wouldWrite(plan, initial)) {",
  },
  "group-shares-first-vote": {
    breaks: "a replica's vote on the first key of a group counts for all of its keys",
    seeds: 30,
    first: 2,
    mode: "strong",
    workload: "batches",
    checkers: ["linearizable-register", "durability"],
    file: "src/coordinator/engine/fan-out",
    find: "const own = responseAt(response, at);",
    replace:
      "const own = responseAt(response, ['promise', 'accept'].includes(this.phase.name) ? 0 : at);",
  },
};
