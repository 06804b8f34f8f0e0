import { awaitAll } from "../await-all.ts";
import type { AttemptEnd, Participant } from "./plan.ts";
import type { Strategy } from "./strategy.ts";

/**
 * What a lock does if its key is busy. `try` ends in a conflict at once, and `wait-once` after one wait in the
 * proposer's queue. `wait` goes on until time runs out. So does `wound`, which after one wait aborts the key's holders.
 */
export type LockMode = "try" | "wait-once" | "wait" | "wound";

/** @returns undefined if the key is locked now */
type Lock = (participant: Participant, mode: LockMode) => Promise<AttemptEnd | undefined>;

/**
 * Locks the secondaries of an attempt that has its primary.
 *
 * An attempt uses `wait` only for a key that comes after all those it has locked, so such waits cannot form a cycle.
 * With `parallel`, it has the primary `a` and tries `b`, `c` and `d` at once. If only `d` is busy, it waits for `d`. If
 * `b` is busy and it has locked `c`, it ends in a conflict: the holder of `b` may be waiting for `c`.
 *
 * @returns undefined if all keys are locked
 */
export async function lockSecondaries(
  participants: readonly Participant[],
  strategy: Strategy,
  lock: Lock,
): Promise<AttemptEnd | undefined> {
  const { primary, order } = strategy;
  const lockAtOnce = (some: readonly Participant[], mode: LockMode) =>
    awaitAll(some.map((one) => lock(one, mode)));
  const secondaries = participants.filter((one) => one !== primary);
  if (order === "wide") return decisiveEnd(await lockAtOnce(secondaries, "wound"));
  const earlier = keysBeforeLock(participants, strategy);
  let waitsFrom = 0;
  if (order === "parallel" && (secondaries.length > 1 || earlier.length > 0)) {
    const ends = await lockAtOnce(secondaries, "try");
    const end = decisiveEnd(ends);
    if (end?.kind !== "conflict") return end;
    waitsFrom = ends.indexOf(end);
    const holdsLaterKey = waitsFrom < earlier.length || ends.includes(undefined, waitsFrom);
    if (holdsLaterKey) return end;
  }
  for (const participant of secondaries.slice(waitsFrom)) {
    const end = await lock(participant, earlier.includes(participant) ? "wait-once" : "wait");
    if (end !== undefined) return end;
  }
  return undefined;
}

/** The keys that are locked out of order, after a primary that follows them. A ticket is no lock. */
export function keysBeforeLock(
  participants: readonly Participant[],
  { primary, claim }: Strategy,
): readonly Participant[] {
  return claim === "ticket" ? [] : participants.slice(0, participants.indexOf(primary));
}

/**
 * `repeated` wins over a rejection, which the earlier attempt's own writes may have caused. Next is the rejection that
 * comes first in the request, and then the conflict that comes first in lock order.
 */
function decisiveEnd(ends: readonly (AttemptEnd | undefined)[]): AttemptEnd | undefined {
  return (
    ends.find((end) => end?.kind === "repeated") ??
    ends.filter((end) => end?.kind === "rejected").toSorted((a, b) => a.index - b.index)[0] ??
    ends.find((end) => end !== undefined)
  );
}
