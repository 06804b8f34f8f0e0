/** How far a peer's wall clock is ahead of this node's. The true offset is within `errorMs` of `offsetMs`. */
export interface ClockOffset {
  readonly offsetMs: number;
  readonly errorMs: number;
}

/** Whether the true offset is above the limit, however the round trip was divided between request and response. */
export function certainlyExceeds({ offsetMs, errorMs }: ClockOffset, limitMs: number): boolean {
  return Math.abs(offsetMs) - errorMs > limitMs;
}

/** One request and its response, timed on the requesting node's monotonic clock. */
export interface ClockSample {
  readonly sentAt: number;
  readonly respondedAt: number;
  /** The peer's wall clock somewhere in between. */
  readonly wallMs: number;
}

interface Reading {
  /** The peer's wall clock minus this node's monotonic clock. */
  readonly aheadMs: number;
  readonly errorMs: number;
}

const WINDOW = 5;
/** Wall clocks are read in whole milliseconds. */
const GRANULARITY_MS = 1;

/**
 * Estimates one peer's wall clock by Cristian's method (Distributed Computing, 1989): the peer read it in the
 * middle of the round trip, give or take half of that time. The estimate is kept relative to this node's
 * monotonic clock, so a jump of this node's own wall clock shows at once, and so does its correction.
 */
export class PeerClock {
  readonly #readings: Reading[] = [];
  /** The last one with the shortest round trip, as in NTP's clock filter (RFC 5905, section 10). */
  #best: Reading | undefined;

  add({ sentAt, respondedAt, wallMs }: ClockSample): void {
    const halfMs = (respondedAt - sentAt) / 2;
    this.#readings.push({ aheadMs: wallMs - (sentAt + halfMs), errorMs: halfMs + GRANULARITY_MS });
    if (this.#readings.length > WINDOW) this.#readings.shift();
    this.#best = this.#readings.reduce((best, next) =>
      next.errorMs <= best.errorMs ? next : best,
    );
  }

  offset(own: { readonly wallMs: number; readonly now: number }): ClockOffset | undefined {
    const best = this.#best;
    if (best === undefined) return undefined;
    return { offsetMs: best.aheadMs - (own.wallMs - own.now), errorMs: best.errorMs };
  }
}
