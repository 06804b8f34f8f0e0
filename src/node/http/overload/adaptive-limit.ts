import type { Instant } from "../../../ports/clock.ts";

export interface LimitOptions {
  /** In keys, as are all sizes here. */
  readonly min: number;
  readonly initial: number;
  /** How much running requests may delay each other. */
  readonly targetDelayMs: number;
}

export interface FinishedRequest {
  readonly keys: number;
  readonly startedAt: Instant;
  readonly timeoutMs: number | undefined;
  /** False if it ended with an error that says nothing about how long the work takes. */
  readonly isServed: boolean;
}

/** What has happened since the last update. */
export interface Usage {
  /** The most keys that were running at once. */
  readonly peak: number;
  readonly hasQueued: boolean;
  /** Refusals then add a delay that no lower limit removes. */
  readonly isOverloaded: boolean;
  /** The share of the time in which the event loop was busy. */
  readonly utilisation: number;
}

/**
 * A shortage of CPU time or disk throughput delays every request, whereas a locked key or a frozen peer delays only
 * some. So the node keeps up if this share of its requests is fast.
 */
const FAST_SHARE_MIN = 0.1;
const DISTANCE_FACTOR_MAX = 4;
const IDLE_UTILISATION = 0.15;
const SATURATED_UTILISATION = 0.95;
/** A process with time to spare tolerates more delay, which may only mean that a near replica has failed. */
const SPARE = { utilisationMax: 0.5, extraDelayMs: 200 };

/**
 * How many keys of one kind of request may run at once. As in TCP Vegas, the limit follows the latency above that of an
 * unloaded node. So it finds the bottleneck wherever that is, and distant replicas or slow fsyncs do not keep it low.
 */
export class AdaptiveLimit {
  readonly #options: LimitOptions;
  #keys: number;
  /** The latency when the fewest keys were last running. */
  #baselineMs = 0;
  #toleratedMs: number;
  #latencyMs = 0;
  /** Requests that started earlier say nothing about the current limit. */
  #loweredAt: Instant = -Infinity;
  #progressAt: Instant | undefined;
  #sample = emptySample();

  constructor(options: LimitOptions) {
    this.#options = options;
    this.#keys = options.initial;
    this.#toleratedMs = options.targetDelayMs;
  }

  get keys(): number {
    return this.#keys;
  }

  get targetMs(): number {
    return this.#baselineMs + this.#toleratedMs;
  }

  observe({ isServed, keys, startedAt, timeoutMs }: FinishedRequest, now: Instant): void {
    if (isServed) this.#progressAt = now;
    if (startedAt < this.#loweredAt) return;
    const sample = this.#sample;
    const tookMs = now - startedAt;
    const isFast = tookMs <= Math.min(this.targetMs, (timeoutMs ?? Infinity) / 2);
    if (!isServed) return void (sample.failedLate += isFast ? 0 : keys);
    sample.served += keys;
    sample.totalMs += keys * tookMs;
    sample.fastestMs = Math.min(sample.fastestMs, tookMs);
    if (!isFast) return;
    sample.fast += keys;
    sample.fastMs += keys * tookMs;
  }

  update({ hasQueued, isOverloaded, peak, utilisation }: Usage, now: Instant): void {
    const { initial, min, targetDelayMs } = this.#options;
    const hasSpareTime = utilisation < SPARE.utilisationMax;
    const isIdle = utilisation < IDLE_UTILISATION;
    this.#toleratedMs = targetDelayMs + (hasSpareTime || isOverloaded ? SPARE.extraDelayMs : 0);
    const { failedLate, fast, fastMs, fastestMs, served, totalMs } = this.#sample;
    this.#sample = emptySample();
    if (served > 0) {
      this.#latencyMs = totalMs / served;
      const isUnloaded = peak <= min && !isOverloaded && utilisation < SATURATED_UTILISATION;
      if (isUnloaded || fastestMs < this.#baselineMs) this.#baselineMs = fastestMs;
    }
    // With time to spare, timeouts come from locks or missing replicas, and a lower limit would only delay those errors.
    const judged = served + (hasSpareTime ? 0 : failedLate);
    if (fast < judged * FAST_SHARE_MIN) {
      const factor = Math.min(0.9, Math.max(0.5, this.targetMs / this.#latencyMs));
      this.#keys = Math.max(min, Math.floor(this.#keys * factor));
      this.#loweredAt = now;
    } else if (!hasQueued && served === 0 && peak >= min && utilisation >= SATURATED_UTILISATION) {
      // By the time that these requests prove to be slow, the process would have started more than can end in time.
      this.#keys = peak + Math.ceil(min / 4); // They may only be blocked, so others get a few places.
      this.#progressAt = undefined;
    } else if (!hasQueued) {
      // An unused limit is not known to be safe. Distant replicas need a higher one for the same throughput.
      const resting =
        initial * Math.min(DISTANCE_FACTOR_MAX, 1 + Math.floor(this.#baselineMs / targetDelayMs));
      this.#keys = Math.max(peak < min ? resting : min, Math.min(this.#keys, resting + 2 * peak));
      this.#progressAt = undefined;
    } else if (fast > 0) {
      const headroom = Math.max(0.1, (this.targetMs - fastMs / fast) / this.#toleratedMs);
      this.#keys += Math.ceil(Math.min(fast, this.#keys) * headroom);
    } else if (now - (this.#progressAt ??= now) >= 2 * this.#latencyMs) {
      // The running requests are blocked, and those behind them may not be.
      this.#keys += isIdle ? this.#keys : Math.ceil(min / 4);
      this.#progressAt = now;
    }
  }
}

function emptySample(): Record<
  "served" | "fast" | "fastMs" | "failedLate" | "totalMs" | "fastestMs",
  number
> {
  return { served: 0, fast: 0, fastMs: 0, failedLate: 0, totalMs: 0, fastestMs: Infinity };
}
