/** How much one lost round adds to the gap, as a multiple of the time that the round took. */
const GROWTH = 1.5;
/** What is left of the gap after an update has got through. */
const DECAY = 0.75;
const GAP_MS_MAX = 1_000;

/**
 * Keeps programs that update the same key out of each other's way. Of all that write at the same time one gets through,
 * and the rest have worked in vain. So each leaves a gap between its own updates, which grows when it loses a round, and
 * shrinks when it gets through. Pauses within an update get shorter with each round: who has waited long is next. With a
 * back-off that grows with each round, who has just got through would be.
 */
export class ContentionBackoff {
  #gapMs = 0;
  #wonAt = -Infinity;
  readonly #random: () => number;

  /** @param random 0 ≤ x < 1 */
  constructor(random: () => number) {
    this.#random = random;
  }

  /** Whether there is nothing to remember. */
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
