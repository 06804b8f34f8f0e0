/** How much one lost round adds to the gap, as a multiple of the time that the round took. */
const GROWTH = 1.5;
/** The factor by which the gap shrinks after a successful update. */
const DECAY = 0.75;
const GAP_MS_MAX = 1_000;

/**
 * Reduces contention between clients that update the same key. Of several concurrent writers only one succeeds, so each
 * client leaves a gap between its updates. The gap grows when it loses a round and shrinks when it succeeds.
 *
 * Pauses within one update get shorter with each round, which favours the client that has waited longest. Exponential
 * backoff would favour the one that has just succeeded.
 */
export class ContentionBackoff {
  #gapMs = 0;
  #wonAt = -Infinity;
  readonly #random: () => number;

  /** @param random 0 ≤ x < 1 */
  constructor(random: () => number) {
    this.#random = random;
  }

  /** Whether the gap has decayed to nothing, so that this state can be discarded. */
  get isFree(): boolean {
    return this.#gapMs < 1;
  }

  /** @returns the pause before the next update begins */
  begin(now: number): number {
    return Math.max(0, this.#gapMs * (0.5 + this.#random()) - (now - this.#wonAt));
  }

  /** @returns the pause before the next round */
  lose({ round, tookMs }: { readonly round: number; readonly tookMs: number }): number {
    this.#gapMs = Math.min(GAP_MS_MAX, this.#gapMs + GROWTH * tookMs);
    return this.#random() * (tookMs + this.#gapMs / 2 / round ** DECAY);
  }

  win(now: number): void {
    this.#gapMs *= DECAY;
    this.#wonAt = now;
  }
}
