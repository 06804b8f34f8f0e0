import { assert } from "./assert.ts";

/**
 * A hybrid logical clock reading in one safe integer: wall milliseconds × 2048 + counter
 * (Kulkarni et al., "Logical Physical Clocks", 2014). Larger is later; safe until the year 2109.
 */
export type HlcTimestamp = number & { readonly __brand: "HlcTimestamp" };

export const TIMESTAMPS_PER_MS = 2048;
/** Lower than every assigned timestamp. A replica without a record reports this. */
export const NO_TIMESTAMP = 0 as HlcTimestamp;
/** No timestamp is higher. */
export const END_OF_TIME = Number.MAX_SAFE_INTEGER as HlcTimestamp;

export function timestampOfMs(ms: number): HlcTimestamp {
  return (Math.floor(ms) * TIMESTAMPS_PER_MS) as HlcTimestamp;
}

export function msOfTimestamp(timestamp: HlcTimestamp): number {
  return Math.floor(timestamp / TIMESTAMPS_PER_MS);
}

export function isTimestamp(value: number): value is HlcTimestamp {
  return Number.isSafeInteger(value) && value >= 0;
}

/** The later of two timestamps, either of which may be missing. */
export function later(
  a: HlcTimestamp | undefined,
  b: HlcTimestamp | undefined,
): HlcTimestamp | undefined {
  if (a === undefined) return b;
  return b !== undefined && b > a ? b : a;
}

/** One node's clock: strictly monotonic, whatever the wall clock does. */
export class Hlc {
  #last: HlcTimestamp;

  /**
   * @param notBefore the last timestamp that an earlier run of this node may have used; only later ones are assigned
   */
  constructor(notBefore: HlcTimestamp = NO_TIMESTAMP) {
    this.#last = notBefore;
  }

  get last(): HlcTimestamp {
    return this.#last;
  }

  assign(wallMs: number): HlcTimestamp {
    const wall = timestampOfMs(wallMs);
    this.#last = (wall > this.#last ? wall : this.#last + 1) as HlcTimestamp;
    assert(Number.isSafeInteger(this.#last), "timestamps are exhausted");
    return this.#last;
  }
}

/**
 * The timestamp of a write, given `own` from this node's clock and the `newest` that the key's replicas have reported.
 * It is always above `newest`, so that non-overlapping acknowledged writes keep their real-time order under any clock
 * skew.
 *
 * If `newest` is ahead of the node's clock, its successor is used for this key only. Unlike in the paper, the clock is
 * not advanced: order is needed only within a key, and `newest` provides it. Advancing would spread one fast clock's
 * error to every key that this node writes, and from those to the other nodes.
 */
export function timestampAfter({
  own,
  newest,
}: {
  own: HlcTimestamp;
  newest: HlcTimestamp;
}): HlcTimestamp {
  assert(newest < Number.MAX_SAFE_INTEGER, "timestamps are exhausted");
  return own > newest ? own : ((newest + 1) as HlcTimestamp);
}
