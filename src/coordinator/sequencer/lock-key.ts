import type { Clock, Instant } from "../../ports/clock.ts";
import type { KeyLocks } from "./key-locks.ts";
import { notSequenced, type SequencerPlan } from "./sequencer-plan.ts";

/** An operation proceeds only if its remaining time is at least this fraction of its wait for the lock. */
const LEFT_SHARE_MIN = 0.25;
export const KEY_BUSY = "is still busy with earlier writes of the key";

export interface HeldLock {
  /** The write must start by then. */
  readonly startBy: Instant;
  readonly unlock: () => void;
}

/**
 * Takes the key's lock, without a promise if it is free. The wait may last until the deadline while the queue advances,
 * but ends early if one holder is stuck.
 *
 * @throws KvError if the key stays locked for too long
 */
export function lockKey(
  plan: SequencerPlan,
  startBy: Instant,
  locks: KeyLocks,
  clock: Clock,
): HeldLock | Promise<HeldLock> {
  const unlock = locks.take(plan.keyId, { halfAt: startBy, until: plan.opContext.deadline.endsAt });
  return unlock instanceof Promise ? awaitLock(unlock, plan, clock) : { startBy, unlock };
}

/**
 * Waits for the key's lock, then again reserves half of the remaining time for another replica. An operation that has
 * spent most of its time waiting releases the lock: it would time out halfway, and so would each one behind it.
 */
async function awaitLock(
  acquired: Promise<(() => void) | undefined>,
  plan: SequencerPlan,
  clock: Clock,
): Promise<HeldLock> {
  const { opContext } = plan;
  const begun = clock.now();
  // `"turn"` only labels the wait in the log.
  const unlock = await opContext.race(acquired, "turn");
  if (typeof unlock !== "function") {
    // The wait has failed. A lock that is granted later is released at once.
    void acquired.then((lateUnlock) => lateUnlock?.());
    throw notSequenced(plan, KEY_BUSY);
  }
  const now = clock.now();
  if (opContext.deadline.endsAt - now >= (now - begun) * LEFT_SHARE_MIN)
    return { startBy: opContext.deadline.halfway(now), unlock };
  unlock();
  throw notSequenced(plan, KEY_BUSY);
}
