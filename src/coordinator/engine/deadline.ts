import type { Instant } from "../../ports/clock.ts";

/** Timer resolution. */
export const TIMER_GRAIN_MS = 1;

/**
 * The deadline of an operation: absolute, and passed down to every step. It never moves. A wait that must end earlier
 * takes a limit of its own, such as {@link halfway}.
 */
export class Deadline {
  readonly begunAt: Instant;
  readonly endsAt: Instant;
  /**
   * A quorum that is met before this instant still counts. It may be after `endsAt`: a stalled process reads responses
   * late that arrived in time, and the real result is more useful than a timeout.
   */
  readonly countsUntil: Instant;

  /** @param timeoutMsMax the time until {@link countsUntil} */
  constructor(now: Instant, timeoutMs: number, timeoutMsMax: number) {
    this.begunAt = now;
    this.endsAt = now + timeoutMs;
    this.countsUntil = now + timeoutMsMax;
  }

  /** The instant at which half of the time that is left now has been used. */
  halfway(now: Instant): Instant {
    return this.endsAt - (this.endsAt - now) / 2;
  }
}
