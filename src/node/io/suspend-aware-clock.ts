import type { Clock } from "../../ports/clock.ts";

/** A smaller forward jump of the wall clock is treated as an adjustment, not as a suspend. */
const ADJUSTMENT_MS_MAX = 1_000;

/**
 * A clock whose `now` includes time during which the machine was suspended, estimated from the wall clock. Deadlines
 * therefore expire immediately after a resume, instead of continuing as if no time had passed.
 */
export function suspendAwareClock(clock: Clock): Clock {
  let lastOffsetMs = clock.wallMs() - clock.now();
  let suspendedMs = 0;
  // The monotonic clock stops during a suspend and the wall clock does not, so their difference jumps by its length.
  const now = (): number => {
    const monotonic = clock.now();
    const offsetMs = clock.wallMs() - monotonic;
    if (offsetMs - lastOffsetMs > ADJUSTMENT_MS_MAX) suspendedMs += offsetMs - lastOffsetMs;
    lastOffsetMs = offsetMs;
    return monotonic + suspendedMs;
  };
  return {
    now,
    // Without the suspends, for durations that a forward step of the wall clock must not lengthen.
    awake: () => clock.now(),
    wallMs: () => clock.wallMs(),
    after: (delayMs, action) => clock.after(delayMs, action),
    soon: (action) => clock.soon(action),
  };
}
