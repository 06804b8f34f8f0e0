import { assert } from "../../core/assert.ts";
import { reusedIdError } from "../../core/attempts/derived-id.ts";
import { hasCode, KvError, type ErrorData } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import { REJECTION_REASONS, type Rejection } from "../../core/messages/transaction-step.ts";
import {
  mayHideWrite,
  PATIENCE_MS_MAX,
  PATIENCE_MS_MIN,
  patienceFor,
} from "../../core/version/strong/intent.ts";
import { Attempt, outOfTime, type AttemptModules } from "./attempt.ts";
import type { Earlier, Participant, Rejected, TransactionPlan } from "./plan.ts";
import {
  currentRejection,
  isUnused,
  precedingRejection,
  type PrecedenceModules,
} from "./precedence.ts";
import type { Setback, Strategies } from "./strategy.ts";
import { awaitAll } from "../await-all.ts";
import { leaveToRecovery, releaseIfEnded } from "../intents/resolve.ts";
import { runStep, type StepModules } from "../intents/steps.ts";
import type { ProtocolModules } from "../protocol.ts";
import { mayBeRetry } from "../retries/attempt-barrier.ts";

export interface RunModules
  extends AttemptModules, PrecedenceModules, Pick<ProtocolModules, "generateWriteId"> {
  readonly strategies: Strategies;
}

export interface Committed {
  readonly timestamp: HlcTimestamp;
  /** An attempt of an earlier request committed it. */
  readonly isRepeated: boolean;
}

/**
 * Runs a transaction: repeats attempts (`Attempt`) until it has committed or a check has failed, and tells the client
 * which.
 *
 * Invariant: a transaction commits at most once per write id, and never after the client was told that a retry of it
 * was rejected. One of its written keys, the anchor, remembers the outcome; it need not be the primary key, which
 * decides the commit. Every attempt must lock the anchor, or commit with a ticket on it, and either looks the id up in
 * its recent writes and its write history. A commit adds the id there before the anchor is unlocked. An "earlier
 * attempt" may be of this request or of another with the same id.
 *
 * - Suppose that a transfer of 10 commits, and its response is lost. Without the lookup, the retry would transfer
 *   another 10, or fail a check that the transfer itself made false and report "nothing was written".
 * - Suppose that the first request is delayed, and the retry is rejected because the balance is too low. After a
 *   deposit, the first request would pass its check and commit. So the retry records its rejection on the anchor too.
 *   With an id from an `Idempotency-Key`, any request may be that retry.
 *
 * @param whileLocked runs when all keys are locked, so once in each attempt that gets that far
 * @throws KvError with `index` if a check or a counter's limit fails; otherwise as a write does
 */
export async function runTransaction(
  plan: TransactionPlan,
  modules: RunModules,
  whileLocked?: () => Promise<void>,
): Promise<Committed> {
  assert(
    plan.anchor?.write !== undefined || plan.participants.every(({ write }) => write === undefined),
    "a transaction that writes remembers its write id on a written key",
  );
  const { strategies } = modules;
  let mayHaveCommitted = false;
  /** No attempt of this request can commit from now on. */
  let isSettled = true;
  let releaseMs = 0;
  const setbacks: Setback[] = [];
  try {
    for (;;) {
      const strategy = strategies.choose(plan.participants, setbacks);
      const slowMs = patienceFor(strategies.commitMs);
      // A waiter has aborted an attempt as too slow, so ask the waiters for more patience.
      const patienceMs = setbacks.includes("lost") ? PATIENCE_MS_MAX : slowMs;
      const name = modules.generateWriteId();
      const attempt: Attempt = new Attempt(
        { name, patienceMs, releaseMs, restarts: setbacks.length, strategy },
        slowMs > PATIENCE_MS_MIN ? { ...plan, firstTryMs: slowMs } : plan,
        modules,
      );
      const end = await attempt.run(whileLocked).finally(() => {
        // This request's earlier attempts cannot commit any more, so the anchor's verdict on them is final.
        if (attempt.hasNoEarlierCommit) mayHaveCommitted = false;
        // A transaction without an anchor writes nothing, so its outcome is never in doubt.
        mayHaveCommitted ||= attempt.mayHaveCommitted && plan.anchor !== undefined;
        isSettled = !attempt.mayHaveCommitted;
        if (attempt.commitMs !== undefined) strategies.noteCommit(attempt.commitMs);
      });
      isSettled = true;
      assert(
        attempt.mayHaveCommitted === (end.kind === "committed" || end.kind === "lost"),
        "an attempt that is rejected, a repeat or in conflict can never commit",
      );
      if (end.kind === "committed") return { timestamp: end.timestamp, isRepeated: false };
      if (end.kind === "repeated")
        return await earlierOutcome(await resolveDoubt(end.earlier, plan, modules), plan, modules);
      if (end.kind === "rejected") {
        strategies.contended = plan.participants.find(({ index }) => index === end.index)?.key;
        const preceding = await precedingRejection(end, attempt.passed, plan, modules);
        const rejected = preceding ?? end;
        // Another attempt may have committed since the anchor was released, and caused what the reads have found.
        const hasNoEarlierCommit = attempt.hasNoEarlierCommit && preceding === undefined;
        const earlier = await confirmRejection(rejected, { hasNoEarlierCommit }, plan, modules);
        if (earlier !== "absent") return await earlierOutcome(earlier, plan, modules);
        mayHaveCommitted = false;
        throw rejectionError(rejected.index, rejected.rejection);
      }
      releaseMs = attempt.releaseMs;
      modules.telemetry.metrics.transactionRestarts.with(end.kind).add();
      if (end.kind === "lost") setbacks.push("lost");
      else setbacks.push(strategy.isMoved === true ? "moved" : end.obstacle);
      if (modules.clock.now() >= plan.locksUntil) throw outOfTime();
    }
  } catch (error) {
    // A waiter has ended an attempt, and no later one has reached the anchor, which knows whether that was an abort.
    if (mayHaveCommitted && isSettled && hasCode(error, "overloaded"))
      mayHaveCommitted =
        (await queryAnchor(undefined, plan, modules).catch(leaveToRecovery)) !== "absent";
    throw mayHaveCommitted ? asUnknown(error) : asNotApplied(error);
  }
}

/** After a commit step was sent, no failure proves that nothing was written. Proxies take a 503 for such a proof. */
function asUnknown(error: unknown): unknown {
  if (!(error instanceof KvError) || error.status !== 503) return inDoubt(error);
  return new KvError("write-unknown", error.message, {}, { cause: error });
}

/**
 * Before any commit step, a step with an unknown outcome has at most placed an intent, which cannot commit by itself.
 */
function asNotApplied(error: unknown): unknown {
  if (!(error instanceof KvError) || error.outcome !== "unknown") return error;
  // These stay unknown: a bug proves nothing, and this request's steps say nothing about an earlier request.
  if (error.code === "internal" || error instanceof EarlierAttemptError) return error;
  const code = error.code === "write-unknown" ? "write-unavailable" : error.code;
  return new KvError(
    code,
    error.message,
    { ...error.data, outcome: "not-applied" },
    { cause: error },
  );
}

/** An earlier request has committed the transaction, or may have. */
class EarlierAttemptError extends KvError {
  constructor(detail: string) {
    super("write-unknown", detail);
  }
}

/**
 * An earlier attempt's own write may be what made a check fail, so the anchor looks for such an attempt. On a retry it
 * also records the rejection, because the first request may still be on its way, and the check may hold again by then.
 *
 * @returns `absent` if the rejection stands
 */
async function confirmRejection(
  { index, rejection }: Rejected,
  { hasNoEarlierCommit }: Pick<Attempt, "hasNoEarlierCommit">,
  plan: TransactionPlan,
  modules: RunModules,
): Promise<Earlier> {
  const { anchor } = plan;
  const isRetry = anchor?.write !== undefined && mayBeRetry(anchor.write);
  // If the anchor has already ruled out an earlier commit, the step is needed only to record a retry's rejection.
  if (anchor !== undefined && (isRetry || !hasNoEarlierCommit)) {
    // A commit leaves an intent or a version on a majority of the anchor's replicas. So for a new key, such as an
    // order, a read proves as much as the step, which would cost each loser of a crowd two fsyncs per replica.
    const mayBeNew = !isRetry && anchor.condition?.ifMatch === undefined;
    if (mayBeNew && (await isUnused(anchor, plan, modules))) return "absent";
    const contentHash = isRetry ? hashOfRejection(plan, index, rejection) : undefined;
    return queryAnchor(contentHash, plan, modules);
  }
  return "absent";
}

/** A key that cannot rule the write id out need not be the anchor, which may know the earlier attempt's outcome. */
async function resolveDoubt(
  earlier: Exclude<Earlier, "absent">,
  plan: TransactionPlan,
  modules: StepModules,
): Promise<Exclude<Earlier, "absent">> {
  if (typeof earlier === "object") return earlier;
  const atAnchor = await queryAnchor(undefined, plan, modules).catch(leaveToRecovery);
  return typeof atAnchor === "object" || atAnchor === "in-doubt" ? atAnchor : earlier;
}

/** Looks the write id up. If it is absent, a `contentHash` is recorded under it. */
async function queryAnchor(
  contentHash: number | undefined,
  plan: TransactionPlan,
  modules: StepModules,
): Promise<Earlier> {
  const { anchor } = plan;
  assert(anchor?.write !== undefined, "only a transaction that writes has a write id to look up");
  const write = { ...anchor.write, content: undefined, update: undefined };
  const step = { kind: "reject", contentHash } as const;
  const { earlier = "absent" } = await runStep({ key: anchor.key, step, write }, plan, modules);
  return earlier;
}

/** The outcome of the earlier attempt, which the anchor lists under the transaction's hash if it has committed. */
async function earlierOutcome(
  earlier: Exclude<Earlier, "absent">,
  plan: TransactionPlan,
  modules: RunModules,
): Promise<Committed> {
  // `in-doubt`: a replica has the id, perhaps from an abandoned proposal, so the outcome is unknown. `forgotten`: no
  // replica has shown the id, but their write histories do not reach back far enough to rule it out. As for a single
  // write, that is reported as not applied, which describes this request only.
  if (typeof earlier === "string") {
    const detail =
      "the replicas cannot tell whether another attempt of this transaction has committed, so this one has not; read its keys to find out";
    throw earlier === "in-doubt"
      ? new EarlierAttemptError(detail)
      : new KvError("write-unavailable", detail);
  }
  const offset = (earlier.contentHash - plan.contentHash) >>> 0;
  if (offset === 0) {
    await finishEarlierCommit(plan, modules);
    modules.telemetry.metrics.knownWrites.with().add();
    return { timestamp: earlier.timestamp, isRepeated: true };
  }
  const rejected = rejectionAt(offset, plan);
  if (rejected !== undefined) {
    const { operation, reason } = rejected;
    // The anchor has only the reason. While that still holds, the key supplies the ETag or the counter's value.
    const current = (await currentRejection([operation], plan, modules))?.rejection;
    throw rejectionError(
      operation.index,
      current?.reason === reason ? current : { reason },
      "earlier",
    );
  }
  // The hash is that of other operations.
  assert(plan.anchor?.write !== undefined, "only a transaction that writes has a write id");
  throw reusedIdError(plan.anchor.write.identity);
}

/**
 * The anchor stores only a hash per write id, so a rejection is recorded as the transaction's hash plus an offset: 1 to
 * 5 for the five reasons of the first hashed operation, 6 to 10 for the second, and so on. If another transaction reuses the
 * id, its 32-bit hash can be mistaken for one of these, with a chance of five in 2^32 per key.
 */
function hashOfRejection(plan: TransactionPlan, index: number, { reason }: Rejection): number {
  const position = plan.hashed.findIndex((operation) => operation.index === index);
  const offset = 1 + position * REJECTION_REASONS.length + REJECTION_REASONS.indexOf(reason);
  return (plan.contentHash + offset) >>> 0;
}

/** Decodes the offset of {@link hashOfRejection}; undefined if it stands for no rejection of this transaction. */
function rejectionAt(
  offset: number,
  { hashed }: TransactionPlan,
): { readonly operation: Participant; readonly reason: Rejection["reason"] } | undefined {
  const operation = hashed[Math.floor((offset - 1) / REJECTION_REASONS.length)];
  const reason = REJECTION_REASONS[(offset - 1) % REJECTION_REASONS.length];
  return operation && reason && { operation, reason };
}

/** A retry, too, is acknowledged only when every key has its new version. */
async function finishEarlierCommit(plan: TransactionPlan, modules: StepModules): Promise<void> {
  const written = plan.participants.filter(({ write }) => write !== undefined);
  try {
    await awaitAll(
      written.map(async ({ key }) => {
        const { intent } = await runStep({ key, step: { kind: "query" } }, plan, modules);
        // The key's intent may still hold the new version, which releasing it applies.
        if (mayHideWrite(intent)) await releaseIfEnded(key, intent, plan, modules);
      }),
    );
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    throw new EarlierAttemptError(
      `the transaction has committed, but not all of its keys have confirmed it: ${error.message}`,
    );
  }
}

function rejectionError(
  index: number,
  { reason, etag, value }: Rejection,
  when?: "earlier",
): KvError {
  const data: ErrorData = {
    index,
    ...(when === "earlier" && { isReplay: true }),
    ...(etag !== undefined && { etag }),
    ...(value !== undefined && { value }),
  };
  const failed = (what: string): string =>
    `operation ${index} of the transaction failed${when ? " in an earlier attempt" : ""}: ${what}; nothing was written`;
  const counter = value === undefined ? "the counter" : `the counter, which is ${value},`;
  switch (reason) {
    case "condition": {
      const found = etag === undefined ? "" : `, and the key's current ETag is ${etag}`;
      return new KvError("condition-unmet", failed(`its check does not hold${found}`), data);
    }
    case "below-min":
      return new KvError("counter-limit", failed(`${counter} would fall below min`), data);
    case "above-max":
      return new KvError("counter-limit", failed(`${counter} would exceed max`), data);
    case "overflow": {
      const what = `${counter} would exceed ±${Number.MAX_SAFE_INTEGER}`;
      return new KvError("counter-overflow", failed(what), data);
    }
    case "not-a-counter": {
      const what = "only decimal text, such as 42, can be incremented";
      return new KvError("not-a-counter", failed(what), data);
    }
  }
}
