import { andThen, startAll, type Caller } from "../engine/caller.ts";
import type { AttemptEnd, Participant } from "./plan.ts";
import type { Strategy } from "./strategy.ts";

/**
 * What a lock does if its key is busy. `try` ends in a conflict at once, and `wait-once` after one wait in the
 * proposer's queue. `wait` goes on until time runs out. So does `wound`, which after one wait aborts the key's holders.
 */
export type LockMode = "try" | "wait-once" | "wait" | "wound";

/** Gets undefined if the keys are locked now. */
export type LockCaller = Caller<AttemptEnd | undefined>;
type Lock = (participant: Participant, mode: LockMode, caller: LockCaller) => void;
type Ends = readonly (AttemptEnd | undefined)[];

/**
 * Locks the secondaries of an attempt that has its primary.
 *
 * An attempt uses `wait` only for a key that comes after all those it has locked, so such waits cannot form a cycle.
 * With `parallel`, it has the primary `a` and tries `b`, `c` and `d` at once. If only `d` is busy, it waits for `d`. If
 * `b` is busy and it has locked `c`, it ends in a conflict: the holder of `b` may be waiting for `c`.
 */
export function lockSecondaries(
  participants: readonly Participant[],
  strategy: Strategy,
  lock: Lock,
  caller: LockCaller,
): void {
  const { primary, order } = strategy;
  const secondaries = participants.filter((one) => one !== primary);
  const earlier = keysBeforeLock(participants, strategy);
  const lockAtOnce = (mode: LockMode, next: (ends: Ends) => void): void =>
    startAll(
      secondaries,
      (one, onEnd: LockCaller) => lock(one, mode, onEnd),
      andThen(next, caller),
    );
  const lockInTurn = (from: number): void => {
    const participant = secondaries[from];
    if (participant === undefined) return caller.resolve(undefined);
    const next = (end: AttemptEnd | undefined): void =>
      end === undefined ? lockInTurn(from + 1) : caller.resolve(end);
    lock(participant, earlier.includes(participant) ? "wait-once" : "wait", andThen(next, caller));
  };
  if (order === "wide") return lockAtOnce("wound", (ends) => caller.resolve(decisiveEnd(ends)));
  const triesAll = order === "parallel" && (secondaries.length > 1 || earlier.length > 0);
  if (!triesAll) return lockInTurn(0);
  lockAtOnce("try", (ends) => {
    const end = decisiveEnd(ends);
    if (end?.kind !== "conflict") return caller.resolve(end);
    const busyAt = ends.indexOf(end);
    const holdsLaterKey = busyAt < earlier.length || ends.includes(undefined, busyAt);
    return holdsLaterKey ? caller.resolve(end) : lockInTurn(busyAt);
  });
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
function decisiveEnd(ends: Ends): AttemptEnd | undefined {
  return (
    ends.find((end) => end?.kind === "repeated") ??
    ends.filter((end) => end?.kind === "rejected").toSorted((a, b) => a.index - b.index)[0] ??
    ends.find((end) => end !== undefined)
  );
}
