import { KvError } from "../../core/errors.ts";
import type { RecordKey } from "../../core/record-key.ts";
import {
  keyOfText,
  keyTextOf,
  type CommitRecord,
  type Intent,
  type PendingIntent,
} from "../../core/version/strong/intent.ts";
import { awaitAll } from "../await-all.ts";
import { runStep, type StepModules, type StepScope } from "./steps.ts";

// Ends a transaction from one of its intents, when its coordinator is slow or has failed. Writers that wait for a key,
// readers and a background job all do this. One key of a transaction is its primary, and the others are secondaries. A
// step (`runStep`) is one operation on the Paxos register of one key. A `release` step removes a pending intent, and
// applies its staged write only if given `committedAt`. A `forget` step removes the commit record, which is the second
// kind of `Intent`.
//
// Invariant: a secondary key's staged write is applied if the transaction has committed, and is dropped only if it
// never can. Only the register of the transaction's primary key knows which:
//
// - It has the lock or ticket: the transaction is undecided. Removing that intent aborts it. The abort and the commit
//   are both Paxos proposals on that register, so only one of them succeeds.
// - It has the commit record: the transaction has committed, and the staged writes must be applied.
// - It has neither: the transaction was aborted, or is complete on every key. A leftover intent can be dropped.
//
// An intent's age proves nothing. Suppose that a coordinator commits a transfer on the primary, `alice`, and crashes
// before it releases `bob`. A waiter that dropped the intent on `bob` after a timeout would lose the credit, while
// `alice` stays debited. So a timeout only decides when to ask the primary.

type Limits = Omit<StepScope, "configVersion">;

/**
 * Ends the transaction that an intent belongs to, without its coordinator: aborts it unless it has committed, and
 * otherwise completes it. Any node may do this at any time, with a copy of the intent of any age, because only the
 * decided state of the primary key counts.
 *
 * @throws KvError if one of the keys is unavailable
 */
export async function resolveIntent(
  key: RecordKey,
  intent: Intent,
  limits: Limits,
  modules: StepModules,
): Promise<void> {
  const { id, configVersion } = intent;
  const scope = { ...limits, configVersion };
  // Only the pending intent of a secondary names another key.
  const isSecondary = intent.kind === "pending" && intent.primary !== undefined;
  const primary = isSecondary ? keyOfText(intent.primary) : key;
  // This aborts the transaction if it is undecided, and otherwise leaves the commit record in place and reports it.
  const abort = await runStep({ key: primary, step: { kind: "release", id } }, scope, modules);
  const record = commitRecordOf(id, abort.intent);
  const resolved = modules.telemetry.metrics.resolvedTransactions;
  if (abort.isApplied) resolved.with("aborted").add();
  // A secondary that the commit record does not list has nothing to apply: it was not written, or there is no commit.
  if (isSecondary && record?.secondaries.includes(keyTextOf(key)) !== true)
    await runStep({ key, step: { kind: "release", id } }, scope, modules);
  if (record === undefined) return;
  await releaseCommitted(record, scope, modules);
  if (await forgetCommit(primary, record, scope, modules)) resolved.with("completed").add();
}

/**
 * For a reader that finds a staged write on a secondary key: applies or drops it if the transaction has ended. A
 * running transaction is left alone.
 *
 * @returns `undecided` if the transaction is still running. It had not committed when the caller read the key either,
 * so the version that the caller read was current.
 * @throws KvError if the key or its primary is unavailable
 */
export async function releaseIfEnded(
  key: RecordKey,
  { id, configVersion, primary = keyTextOf(key) }: PendingIntent,
  limits: Limits,
  modules: StepModules,
): Promise<"released" | "undecided"> {
  const scope = { ...limits, configVersion };
  const query = { key: keyOfText(primary), step: { kind: "query", id } } as const;
  const { intent } = await runStep(query, scope, modules);
  if (intent?.id === id && intent.kind !== "committed") return "undecided";
  const committedAt = commitRecordOf(id, intent)?.timestamp;
  await runStep({ key, step: { kind: "release", id, committedAt } }, scope, modules);
  return "released";
}

/**
 * Gives every secondary key its new version.
 *
 * @throws KvError if a key may still lack it
 */
export function releaseCommitted(
  { id, timestamp: committedAt, secondaries }: CommitRecord,
  scope: StepScope,
  modules: StepModules,
): Promise<unknown> {
  const step = { kind: "release", id, committedAt } as const;
  return awaitAll(secondaries.map((key) => runStep({ key: keyOfText(key), step }, scope, modules)));
}

/**
 * Removes the commit record.
 *
 * Invariant: {@link releaseCommitted} has succeeded before. Without the record an intent counts as aborted, so a key
 * that still had one would lose its part of a committed transaction.
 *
 * @returns whether this call removed the record
 */
export async function forgetCommit(
  primary: RecordKey,
  { id }: CommitRecord,
  scope: StepScope,
  modules: StepModules,
): Promise<boolean> {
  const forgotten = runStep({ key: primary, step: { kind: "forget", id } }, scope, modules);
  return (await forgotten.catch(leaveToRecovery))?.isApplied === true;
}

export function commitRecordOf(id: string, intent: Intent | undefined): CommitRecord | undefined {
  return intent?.kind === "committed" && intent.id === id ? intent : undefined;
}

/**
 * For `catch` after a step that only cleans up. Its failure can be ignored, because the background job on the key's
 * replicas finds the intent that is left, and resolves it.
 */
export function leaveToRecovery(error: unknown): undefined {
  if (error instanceof KvError) return undefined;
  throw error;
}
