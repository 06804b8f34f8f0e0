import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";

/** The clock readings kept per `forgetAfterMs`. */
const READINGS = 120;

interface Reading {
  /** When it was taken, by `awakeNow`. That leaves out suspends, so that a reading never seems older than it is. */
  readonly at: number;
  readonly timestamp: HlcTimestamp;
}

/**
 * Remembers what a wall clock showed `forgetAfterMs` ago, the minimum age at which a tombstone is collected.
 * Subtracting that time from the current reading would be wrong: after the clock jumps forward, tombstones from a
 * minute ago could look old enough to collect.
 */
export class ClockHistory {
  readonly #options: { readonly forgetAfterMs: number };
  /** Oldest first. */
  #readings: readonly Reading[] = [];

  constructor(options: { readonly forgetAfterMs: number }) {
    this.#options = options;
  }

  /** The oldest reading that is kept; {@link NO_TIMESTAMP} before the first. */
  get oldest(): HlcTimestamp {
    return this.#readings[0]?.timestamp ?? NO_TIMESTAMP;
  }

  /**
   * Notes that the clock shows `timestamp` now.
   * @returns what it showed `forgetAfterMs` ago; {@link NO_TIMESTAMP} if the history is not that long yet
   */
  advance(now: number, timestamp: HlcTimestamp): HlcTimestamp {
    if (this.#isWorthKeeping(now, timestamp))
      this.#readings = [...this.#readings, { at: now, timestamp }];
    const isOld = ({ at }: Reading): boolean => now - at >= this.#options.forgetAfterMs;
    const newestOld = this.#readings.findLast(isOld);
    if (newestOld === undefined) return NO_TIMESTAMP;
    this.#readings = this.#readings.filter((reading) => reading === newestOld || !isOld(reading));
    // The lowest reading since then counts: a clock that was set back has assigned lower timestamps, which are young.
    let lowest = timestamp;
    for (const reading of this.#readings)
      if (reading.timestamp < lowest) lowest = reading.timestamp;
    return lowest;
  }

  #isWorthKeeping(now: number, timestamp: HlcTimestamp): boolean {
    const last = this.#readings.at(-1);
    if (last === undefined) return true;
    const wasSetBack = timestamp < last.timestamp;
    return wasSetBack || now - last.at >= this.#options.forgetAfterMs / READINGS;
  }
}
