/** How much one lost round adds to the gap, as a multiple of the time that the round took. */
const GROWTH = 1.5;
/** The factor by which the gap shrinks after a successful update. */
const DECAY = 0.75;
const GAP_MS_MAX = 1_000;
/** A loser pauses for up to this multiple of the time that it has recently lost. */
const SPREAD = 4;
const PAUSE_MS_MAX = 3_000;

/**
 * Reduces contention between clients that update the same key. Of several concurrent writers only one succeeds, so each
 * client leaves a gap between its updates. The gap grows when it loses a round and shrinks when it succeeds.
 *
 * The pause within an update follows how long its lost rounds took. A crowd that keeps the nodes busy makes them slow,
 * and so spreads out until they are quick again. Exponential backoff would favour the newest client, and leave the key
 * idle at the end.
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

  /**
   * @param lostMs the time of the update's lost rounds, of which each counts half as much as the next
   * @returns the pause before the next round
   */
  lose({ tookMs, lostMs, leftMs }: Record<"tookMs" | "lostMs" | "leftMs", number>): number {
    this.#gapMs = Math.min(GAP_MS_MAX, this.#gapMs + GROWTH * tookMs);
    const spareMs = Math.max(0, leftMs - tookMs);
    return this.#random() * Math.min(SPREAD * lostMs, spareMs, PAUSE_MS_MAX);
  }

  win(now: number): void {
    this.#gapMs *= DECAY;
    this.#wonAt = now;
  }
}
