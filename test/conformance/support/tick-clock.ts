import { systemClock } from "../../../src/node/io/system-clock.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import { EventHeap } from "../../../src/simulation/adapters/event-heap.ts";

const timers = new EventHeap();
let now = 0;

setInterval(() => {
  now += 1;
  while ((timers.nextAt ?? Infinity) <= now) timers.take()?.();
}, 1).unref();

/** To the users of `tickClock`, this process has just been frozen for this long. */
export function skipTicks(ms: number): void {
  now += ms;
}

/**
 * A clock for peers that share this process and talk over real sockets. It advances 1 ms per tick of the event loop,
 * and sockets are polled between ticks. A stall of the machine counts as one tick, so it cannot cause a timeout.
 */
export const tickClock: Clock = {
  ...systemClock,
  now: () => now,
  after: (delayMs, action) => timers.add(now + Math.max(0, delayMs), action),
};
