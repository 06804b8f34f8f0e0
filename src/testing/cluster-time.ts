import type { TimeLine } from "../simulation/adapters/virtual-clock.ts";

/** A cluster that has not reached a state in this much of its own time never will. */
export const SKIP_MS_MAX = 60_000;

/** The time of a test cluster, with the waits that its methods need. None of them sleeps in real time. */
export interface ClusterTime extends TimeLine {
  /** Moves the clocks forward, and runs the events that become due. */
  jump(ms: number): Promise<void>;
  /** Waits until the messages now in flight between nodes have been handled, unless a fault holds them up. */
  drain(): Promise<void>;
  /** Goes from event to event while the condition holds. @throws after `limitMs` */
  skipWhile(condition: () => boolean, limitMs?: number): Promise<void>;
  /** Drops the pending events. */
  stop(): void;
}

/** Goes from event to event until the promise settles. */
export async function until<T>(time: ClusterTime, promise: Promise<T>): Promise<T> {
  let isSettled = false;
  const note = (): void => void (isSettled = true);
  promise.then(note, note);
  await time.skipWhile(() => !isSettled);
  return promise;
}

export function unsettled(limitMs: number): Error {
  return new Error(`the test cluster did not settle within ${limitMs} ms`);
}
