import { RecentTimes } from "../../core/limits/recent-times.ts";

export interface HedgingOptions {
  /** The longest delay; also the delay until enough answers have been timed. */
  readonly spareDelayMs: number;
  readonly spareDelayMinMs: number;
}

/** The share of first requests that take longer than the delay when nothing is wrong. */
const SLOW_SHARE = 0.01;
const WINDOW = 512;
const SAMPLES_LEAST = 100;
/** The delay is computed anew after this many answers. */
const SAMPLES_PER_LOOK = 32;
/** Spares that each round adds to the budget: they must not double the load of a slow cluster. */
const BUDGET_PER_ROUND = 0.05;
const BUDGET_MAX = 10;

/**
 * Decides when a round asks a spare replica beside a silent one, and how often a node may do so. The
 * delay follows the answers to first requests alone: answers of spares are quick by construction and
 * would draw it ever further down.
 */
export class Hedging {
  readonly #options: HedgingOptions;
  readonly #times = new RecentTimes(WINDOW);
  #looksIn = SAMPLES_LEAST;
  #delayMs: number;
  #budget = BUDGET_MAX;

  constructor(options: HedgingOptions) {
    this.#options = options;
    this.#delayMs = options.spareDelayMs;
  }

  /** How long a replica may be silent before a spare is asked too. */
  get delayMs(): number {
    return this.#delayMs;
  }

  /** The delay is never longer than this. */
  get delayMsMax(): number {
    return this.#options.spareDelayMs;
  }

  /** Called when a round begins that has spares. */
  begun(): void {
    this.#budget = Math.min(BUDGET_MAX, this.#budget + BUDGET_PER_ROUND);
  }

  /** Called when a remote replica has answered a first request, however late. */
  answered(tookMs: number): void {
    this.#times.add(tookMs);
    this.#looksIn -= 1;
    if (this.#looksIn > 0) return;
    this.#looksIn = SAMPLES_PER_LOOK;
    const { spareDelayMinMs, spareDelayMs } = this.#options;
    const slowMs = this.#times.quantile(1 - SLOW_SHARE);
    this.#delayMs = Math.min(spareDelayMs, Math.max(spareDelayMinMs, slowMs));
  }

  /** Takes one spare from the budget. @returns false: none was left. */
  take(): boolean {
    if (this.#budget < 1) return false;
    this.#budget -= 1;
    return true;
  }
}
