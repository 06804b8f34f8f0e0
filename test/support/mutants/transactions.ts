import { withoutAssertions, type Edit, type Mutant } from "./mutant.ts";

const RESOLVE = "src/coordinator/intents/resolve";
const ATTEMPT = "src/coordinator/transactions/attempt";
const RUN = "src/coordinator/transactions/run-transaction";
const STEPS = "src/coordinator/sequencer/strong/step-effect";
const BATCH = "src/coordinator/sequencer/strong/step-batch";
const LIST = "src/core/version/strong/intent-list";
const ATOMIC_READ = "src/coordinator/transactions/transactions";

const WITHOUT_BALLOT: Edit = { file: STEPS, find: "step.id + hash64(ballot)", replace: "step.id" };
const ONLY_ANCHOR_LOOKS_UP: Edit = {
  file: STEPS,
  find: "step.writes ? this.#lookUpWriteId(",
  replace: "step.isAnchor ? this.#lookUpWriteId(",
};
const WITHOUT_SECOND_PASS: Edit = {
  file: ATOMIC_READ,
  find: "if (checked.length <= 1)",
  replace: "if (true)",
};
const FORGOTTEN_EARLY: Edit = {
  file: ATTEMPT,
  find: "await releaseCommitted(",
  replace:
    "await forgetCommit(this.#strategy.primary.key, record, plan, modules); await releaseCommitted(",
};

/** Mutants of transactions. Each omits one rule of the protocol. */
export const TRANSACTIONS: Readonly<Record<string, Mutant>> = {
  "secondaries-locked-with-primary": {
    breaks: "a transaction locks all keys at once, so its primary may be locked after an abort",
    file: ATTEMPT,
    find: 'const primaryLock = this.#lock(primary, claim === "try" ? "try" : "wait");',
    replace:
      'return (await awaitAll(this.#plan.participants.map((it) => this.#lock(it, "wait")))).find(Boolean); const primaryLock = undefined;',
    also: [withoutAssertions(ATTEMPT), WITHOUT_BALLOT],
  },
  "primary-id-without-ballot": {
    ...WITHOUT_BALLOT,
    breaks: "a delayed copy of the primary's lock step revives an aborted transaction",
  },
  "check-without-intent": {
    breaks: "a key that is only checked may change before the commit",
    file: ATTEMPT,
    find: "const { intent } = result;",
    replace:
      "if (!write && participant !== primary) await this.#release([participant]); const { intent } = result;",
    also: [withoutAssertions(ATTEMPT)],
  },
  "expiry-ignores-intent": {
    breaks: "a value expires although a transaction that has checked it may still commit",
    file: "src/coordinator/sequencer/strong/proposal",
    find: "if (intents.some(locksKey))",
    replace: "if (false)",
  },
  "late-intent-counts": {
    breaks: "delayed copies of a lock and a release write a transaction's version again",
    file: STEPS,
    find: " || timestamp <= (registerValue?.timestamp ?? NO_TIMESTAMP)",
    replace: "",
    // As after a resync, when the key's write history is too short to stop the lock.
    also: [withoutAssertions(BATCH), ONLY_ANCHOR_LOOKS_UP],
  },
  "empty-register-trusted": {
    breaks: "a proposer that remembers an empty register reports no intent without a proposal",
    file: BATCH,
    find: "if (prepared.registerValue === undefined && prepared.intents.length === 0)",
    replace: "if (false)",
  },
  "intent-not-above-expiry": {
    breaks: "a lock step that expires a value stages a version that is not above the tombstone",
    file: "src/coordinator/sequencer/strong/proposal",
    find: "nextTimestamp(found, timestamp)",
    replace: "nextTimestamp(prepared, timestamp)",
    also: [withoutAssertions(BATCH)],
  },
  "commit-record-forgotten-early": {
    ...FORGOTTEN_EARLY,
    breaks: "the commit record is removed before the other keys have their versions",
  },
  "scrub-ignores-intents": {
    breaks: "the GC watermark passes a version that a committed transaction has yet to write",
    file: "src/node/maintenance/repair/scrub",
    find: "locksKey(intent) && ",
    replace: "false && ",
  },
  "intent-on-absent-key-unseen": {
    breaks: "a read of a key that was never written ignores its intent",
    file: "src/coordinator/strong/read",
    find: "if (mayHideWrite(intent))",
    replace: "if (found.record?.registerValue && mayHideWrite(intent))",
  },
  "atomic-read-reads-once": {
    ...WITHOUT_SECOND_PASS,
    breaks: "an atomic read returns the result of its first pass",
  },
  "atomic-read-ignores-tombstones": {
    breaks: "an atomic read misses that a key was written and deleted between its passes",
    file: ATOMIC_READ,
    find: "return a?.version?.timestamp === b?.version?.timestamp;",
    replace:
      "return (a?.version?.content && a.version.timestamp) === (b?.version?.content && b.version.timestamp);",
  },
  "ticket-counts-as-ended": {
    breaks: "a reader that finds a ticket on the primary drops the staged write",
    file: RESOLVE,
    find: 'intent.kind !== "committed"',
    replace: 'intent.kind === "pending"',
  },
  "reader-queries-any-intent": {
    breaks: "a reader does not say which of the primary's intents it needs",
    file: RESOLVE,
    find: 'kind: "query", id',
    replace: 'kind: "query"',
  },
  "blocked-ticket-kept": {
    breaks: "an attempt whose commit is blocked drops its other keys, but keeps its ticket",
    file: ATTEMPT,
    find: 'return runStep({ key, step: { kind: "release", id: commit.id } }, plan, modules);',
    replace: "return { isApplied: true };",
    also: [{ file: ATTEMPT, find: "this.#abort().then(", replace: "Promise.resolve(false).then(" }],
  },
  "abort-assumed": {
    breaks:
      "an attempt whose commit is slow to respond drops its other keys, although it has committed",
    file: ATTEMPT,
    find: "return result?.isApplied === true;",
    replace: "return true;",
  },
  "refused-ticket-commits": {
    breaks: "a commit step that has only removed the ticket counts as a commit",
    file: ATTEMPT,
    find: ' && claim === "ticket")',
    replace: " && false)",
  },
  "lost-attempt-stays-in-doubt": {
    breaks: "a rejection has an unknown outcome, although the anchor has ruled out a commit",
    file: RUN,
    find: "throw mayHaveCommitted ?",
    replace: 'throw mayHaveCommitted || setbacks.includes("lost") ?',
    also: [{ file: "src/core/in-doubt", find: " || error.data.index !== undefined", replace: "" }],
  },
  "rejection-without-anchor": {
    breaks: "a retry is rejected without looking for an earlier attempt's commit",
    file: RUN,
    find: "(isRetry || !hasNoEarlierCommit)",
    replace: "false",
  },
  "rejection-not-recorded": {
    breaks: "a delayed first attempt commits after its retry was rejected",
    file: RUN,
    find: "const contentHash = isRetry ?",
    replace: "const contentHash = false ?",
  },
  "derived-id-rejection-not-recorded": {
    breaks: "a transaction with an Idempotency-Key commits after its repeat was rejected",
    seeds: 20,
    first: 7,
    mode: "strong",
    workload: "transactions",
    checkers: ["strict-serializable"],
    file: RUN,
    find: "mayBeRetry(anchor.write)",
    replace: "anchor.write.isRetry === true",
  },
  "replay-without-catching-up": {
    breaks: "a retry is acknowledged while a key still lacks its version",
    file: RUN,
    find: "await finishEarlierCommit(plan, modules);",
    replace: "",
  },
  "only-anchor-looks-up-id": {
    ...ONLY_ANCHOR_LOOKS_UP,
    breaks: "a write id commits again with a body that has another anchor",
  },
  "release-drops-other-intents": {
    breaks: "the end of one check unlocks the key for all",
    file: STEPS,
    find: "intent !== removed",
    replace: "false",
    also: [withoutAssertions(BATCH)],
  },
  "checks-take-turns": {
    breaks: "a check waits for the other checks of its key",
    file: LIST,
    find: "? isExclusive : locksKey",
    replace: "? locksKey : locksKey",
  },
  "check-ignores-writer": {
    breaks: "a check passes a lock with a staged write",
    file: LIST,
    find: "? isExclusive : locksKey",
    replace: "? () => false : locksKey",
    also: [
      withoutAssertions(BATCH),
      { file: LIST, find: "locks.length === 1 ||", replace: "true ||" },
    ],
  },
  "checks-overtake-writer": {
    breaks: "a stream of checks starves a write",
    file: "src/coordinator/sequencer/intent-queue",
    find: 'return ahead !== "shared";',
    replace: "return false;",
  },
  "writer-loses-its-place": {
    breaks: "checks pass a write while it is forwarded again",
    file: "src/coordinator/sequencer/intent-queues",
    find: "if (isExpectedBack &&",
    replace: "if (false &&",
  },
  "due-value-admits-checks": {
    breaks: "overlapping checks keep an expired lease alive",
    file: "src/coordinator/sequencer/strong/proposal",
    find: "isDue: true",
    replace: "isDue: false",
  },
  "query-ignores-id": {
    breaks: "a reader gets another transaction's intent, and drops a staged write",
    file: STEPS,
    find: "step.id === undefined",
    replace: 'step.kind === "query"',
  },
  "redeem-ignores-locks": {
    breaks: "a ticket's commit changes a locked counter",
    file: STEPS,
    find: "return prepared.isDue === true ||",
    replace: "if (this.#step.redeems) return false; return prepared.isDue === true ||",
    also: [withoutAssertions(BATCH)],
  },
  "redeem-keeps-timestamp": {
    breaks: "a ticket's commit writes a version below the counter's",
    file: STEPS,
    find: "Math.max(step.timestamp, assigned.timestamp)",
    replace: "step.timestamp",
    also: [withoutAssertions(BATCH)],
  },
  "redeem-ignores-bounds": {
    breaks: "two tickets sell the last item twice",
    file: STEPS,
    find: "rejectionOf(undefined, update, live)",
    replace: "undefined",
  },
  "rejected-ticket-stays": {
    breaks: "a copy of a rejected commit step redeems the ticket later",
    file: STEPS,
    find: "without(intents, ticket)",
    replace: "intents",
  },
  "redeem-ignores-write-id": {
    breaks: "two tickets with one write id both commit",
    file: STEPS,
    find: "this.#lookUpWriteId(redeems, prepared)",
    replace: "undefined",
  },
  "combined-steps-forget-evicted-id": {
    breaks: "a step misses a write id that its own proposal evicts",
    file: BATCH,
    find: "historyAfter(prepared)",
    replace: "prepared.history",
  },
  "combined-steps-ignore-expiry": {
    breaks: "an increment vanishes with the expired counter that its proposal has unlocked",
    file: BATCH,
    find: "before.isDue === true || isUnlocked || hasNewTtl",
    replace: "false",
  },
  "transaction-keys-released-early": {
    breaks: "a transaction releases its other keys just before its commit, and so writes only one",
    mode: "strong",
    workload: "transactions",
    seeds: 5,
    checkers: ["strict-serializable"],
    file: ATTEMPT,
    find: "this.mayHaveCommitted = true;",
    replace: "this.mayHaveCommitted = true; await this.#release(others);",
  },
};
