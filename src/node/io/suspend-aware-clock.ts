import type { Clock } from "../../ports/clock.ts";

/** A wall clock that jumps by less was set, not left behind by a machine that slept. */
const SET_MS_MAX = 1_000;

/**
 * A clock whose `now` counts the time in which the machine was suspended, too, as far as the wall clock tells. Whatever
 * has a deadline then ends at once after that, instead of going on as if nothing had happened.
 */
export function suspendAwareClock(clock: Clock): Clock {
  let aheadMs = clock.wallMs() - clock.now();
  let suspendedMs = 0;
  const now = (): number => {
    const monotonic = clock.now();
    const ahead = clock.wallMs() - monotonic;
    if (ahead - aheadMs > SET_MS_MAX) suspendedMs += ahead - aheadMs;
    aheadMs = ahead;
    return monotonic + suspendedMs;
  };
  return {
    now,
    wallMs: () => clock.wallMs(),
    after: (delayMs, action) => clock.after(delayMs, action),
    soon: (action) => clock.soon(action),
  };
}
