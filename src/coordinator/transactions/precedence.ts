import { bucketOfRecordKey, keyOfRecordKey } from "../../core/record-key.ts";
import { asRegister } from "../../core/version/record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Batches } from "../batching/batches.ts";
import { leaveToRecovery } from "../intents/resolve.ts";
import { rejectionOf } from "../intents/rejection.ts";
import type { Participant, Rejected, TransactionPlan } from "./plan.ts";

export interface PrecedenceModules {
  readonly batches: Pick<Batches, "run">;
  readonly clock: Clock;
}

/**
 * Of several failures, clients are told that of the first key in lock order, or else the first in the request, whichever
 * key was the primary. So this evaluates the operations that precede a rejection, and that the attempt has not reached.
 * Plain reads suffice, because nothing commits. A key that cannot be read is skipped: `found` is a true reason too.
 *
 * @param passed the operations that the attempt has seen hold
 */
export async function precedingRejection(
  found: Rejected,
  passed: ReadonlySet<Participant>,
  plan: TransactionPlan,
  modules: PrecedenceModules,
): Promise<Rejected | undefined> {
  const { participants } = plan;
  const rankOf = ({ index }: Participant | Rejected): number =>
    index === participants[0]?.index ? -1 : index;
  const preceding = participants
    .filter((one) => rankOf(one) < rankOf(found) && !passed.has(one) && canFail(one))
    .toSorted((a, b) => rankOf(a) - rankOf(b));
  return preceding.length === 0 ? undefined : currentRejection(preceding, plan, modules);
}

/** The first of these operations that fails now, by plain reads. A key that cannot be read is skipped. */
export async function currentRejection(
  operations: readonly Participant[],
  plan: TransactionPlan,
  modules: PrecedenceModules,
): Promise<Rejected | undefined> {
  const reads = await readKeys(operations, plan, modules);
  for (const [at, { index, condition, write }] of operations.entries()) {
    const read = reads?.[at];
    if (read?.kind !== "read") continue;
    const { expired, version } = read.result;
    const live = expired || version?.content === undefined ? undefined : version;
    const rejection = rejectionOf(condition, write?.update, live);
    if (rejection !== undefined) return { kind: "rejected", index, rejection };
  }
  return undefined;
}

/** Whether a read finds the key without a version, a tombstone or an intent. */
export async function isUnused(
  participant: Participant,
  plan: TransactionPlan,
  modules: PrecedenceModules,
): Promise<boolean> {
  const read = (await readKeys([participant], plan, modules))?.[0];
  return read?.kind === "read" && asRegister(read.result.record)?.isEmpty !== false;
}

function readKeys(
  operations: readonly Participant[],
  { span, until }: TransactionPlan,
  { batches, clock }: PrecedenceModules,
): Promise<Awaited<ReturnType<Batches["run"]>> | undefined> {
  const items = operations.map(({ key }) => ({
    kind: "read" as const,
    bucket: bucketOfRecordKey(key),
    key: keyOfRecordKey(key),
    r: undefined,
    span,
  }));
  // The other half is for the anchor.
  const timeoutMs = Math.max(1, (until - clock.now()) / 2);
  return batches.run({ items, timeoutMs }).catch(leaveToRecovery);
}

function canFail({ condition, write }: Participant): boolean {
  return condition !== undefined || write?.update !== undefined;
}
