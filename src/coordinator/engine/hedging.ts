import { RecentTimes } from "../../core/limits/recent-times.ts";

export interface HedgingOptions {
  /** The maximum hedging delay, also used until there are enough samples. */
  readonly spareDelayMs: number;
  readonly spareDelayMinMs: number;
}

/** The fraction of initial requests that exceed the delay in a healthy cluster. */
const SLOW_SHARE = 0.01;
const WINDOW = 512;
const SAMPLES_MIN = 100;
/** The delay is recomputed after this many responses. */
const SAMPLES_PER_UPDATE = 32;
/** Hedged requests that each round adds to the budget. Hedging must not double the load on a slow cluster. */
const BUDGET_PER_ROUND = 0.05;
const BUDGET_MAX = 10;

/**
 * A hedged request goes to a further replica when the first ones are slow. This class decides, for all rounds of a
 * node, how long they wait before they send one, and limits how often they do.
 *
 * The delay is the 99th percentile of recent response times. Only initial requests count: responses to hedged requests
 * are biased towards fast ones and would keep lowering it.
 */
export class Hedging {
  readonly #options: HedgingOptions;
  readonly #times = new RecentTimes(WINDOW);
  #samplesUntilUpdate = SAMPLES_MIN;
  #delayMs: number;
  #budget = BUDGET_MAX;

  constructor(options: HedgingOptions) {
    this.#options = options;
    this.#delayMs = options.spareDelayMs;
  }

  /** How long to wait for a replica before sending a hedged request. */
  get delayMs(): number {
    return this.#delayMs;
  }

  /** The delay is never longer than this. */
  get delayMsMax(): number {
    return this.#options.spareDelayMs;
  }

  /** Called at the start of a round that can hedge. @param weight how many rounds of one key it counts as */
  addRoundToBudget(weight = 1): void {
    this.#budget = Math.min(BUDGET_MAX, this.#budget + weight * BUDGET_PER_ROUND);
  }

  /** Called when a remote replica responds to an initial request, however late. */
  recordResponse(tookMs: number): void {
    this.#times.add(tookMs);
    this.#samplesUntilUpdate -= 1;
    if (this.#samplesUntilUpdate > 0) return;
    this.#samplesUntilUpdate = SAMPLES_PER_UPDATE;
    const { spareDelayMinMs, spareDelayMs } = this.#options;
    const slowMs = this.#times.quantile(1 - SLOW_SHARE);
    this.#delayMs = Math.min(spareDelayMs, Math.max(spareDelayMinMs, slowMs));
  }

  /** Takes one hedged request from the budget. @returns false if the budget is exhausted */
  take(): boolean {
    if (this.#budget < 1) return false;
    this.#budget -= 1;
    return true;
  }
}
