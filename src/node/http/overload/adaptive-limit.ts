import type { Instant } from "../../../ports/clock.ts";

export interface LimitOptions {
  /** In keys, as are all sizes here. */
  readonly min: number;
  readonly initial: number;
  readonly max: number;
  /** How long a request may take while the process is saturated. */
  readonly targetMs: number;
}

export interface FinishedRequest {
  readonly keys: number;
  readonly startedAt: Instant;
  /** The keys that were running then, including its own. */
  readonly running: number;
  readonly timeoutMs: number;
  /** False if it ended with an error that says nothing about how long the work takes. */
  readonly isServed: boolean;
}

/** What has happened since the last update. */
export interface Usage {
  /** The most keys that were running at once. */
  readonly peak: number;
  readonly hasQueued: boolean;
  /** The process had no CPU time to spare. */
  readonly isSaturated: boolean;
}

/** Sums over the keys that have finished since the last update. */
interface Sample {
  finished: number;
  late: number;
  tookMs: number;
  running: number;
  /** Of the time after which each would have been late. */
  usedShare: number;
  hasTimeout: boolean;
}

/** A shortage delays every request, whereas a locked key or a frozen peer delays only some. */
const LATE_SHARE = 0.9;
/** A request that takes this share of its timeout is late in any process: a replica may be the saturated one. */
const TIMEOUT_SHARE = 0.75;
const DECREASE = 0.7;
/** A change of the limit or the latency counts from this factor: half of what a decrease brings in a shortage. */
const NOTICEABLE = (1 + DECREASE) / 2;
/** While all running requests are blocked, the limit grows to this multiple of the initial one. */
const BLOCKED_FACTOR = 4;

/**
 * How many keys of one kind of request may run at once. The limit stays low only if that makes requests faster: commits
 * are grouped, so a slow disk or a distant replica needs more requests in flight for the same throughput.
 */
export class AdaptiveLimit {
  readonly #options: LimitOptions;
  #keys: number;
  #isSaturated = false;
  /** A latency that is not late, because a lower limit has not shortened it. */
  #toleratedMs = 0;
  /** The state before the last decrease. Requests that started earlier say nothing about the current limit. */
  #lowered = { at: -Infinity, keys: 0, latencyMs: 0 };
  #finishedAt: Instant = -Infinity;
  #latencyMs = 0;
  #sample = emptySample();

  constructor(options: LimitOptions) {
    this.#options = options;
    this.#keys = options.initial;
  }

  get keys(): number {
    return this.#keys;
  }

  /** How long a request that starts now is expected to take. */
  get latencyMs(): number {
    return Math.max(this.#latencyMs, this.#options.targetMs);
  }

  observe({ isServed, keys, running, startedAt, timeoutMs }: FinishedRequest, now: Instant): void {
    const tookMs = now - startedAt;
    const lateMs = timeoutMs * TIMEOUT_SHARE;
    if (!isServed && tookMs < lateMs) return;
    this.#finishedAt = now;
    this.#latencyMs = tookMs;
    if (startedAt < this.#lowered.at) return;
    const targetMs = this.#isSaturated ? Math.min(this.#options.targetMs, lateMs) : lateMs;
    const usedShare = tookMs / Math.max(targetMs, this.#toleratedMs);
    const sample = this.#sample;
    sample.finished += keys;
    sample.late += !isServed || usedShare > 1 ? keys : 0;
    sample.tookMs += keys * tookMs;
    sample.running += keys * running;
    sample.usedShare += keys * usedShare;
    sample.hasTimeout ||= !isServed;
  }

  update({ hasQueued, isSaturated, peak }: Usage, now: Instant): void {
    const { initial, max, min } = this.#options;
    const { finished, hasTimeout, late, running, tookMs, usedShare } = this.#sample;
    this.#sample = emptySample();
    this.#isSaturated = isSaturated;
    if (late > finished * LATE_SHARE) {
      this.#onLate(
        { at: now, keys: Math.min(this.#keys, peak), latencyMs: tookMs / finished },
        hasTimeout,
      );
    } else if (!hasQueued) {
      // An unused limit is not known to be safe.
      this.#keys = Math.max(peak < min ? initial : min, Math.min(this.#keys, initial + 2 * peak));
    } else if (!isSaturated && now - this.#finishedAt > this.#latencyMs) {
      // The running requests are blocked, and those behind them may not be.
      this.#keys = Math.max(this.#keys, Math.min(2 * this.#keys, BLOCKED_FACTOR * initial));
    } else if (finished > 0) {
      // So many could have run without being late, even if the latency grows in proportion.
      const safe = Math.ceil(running / usedShare);
      this.#keys = Math.max(
        this.#keys,
        Math.min(safe, this.#keys + Math.min(this.#keys, finished)),
      );
    }
    this.#keys = Math.max(min, Math.min(this.#keys, Math.max(initial, max)));
  }

  /** @param hasTimeout the real latency is then unknown */
  #onLate(state: { at: Instant; keys: number; latencyMs: number }, hasTimeout: boolean): void {
    const before = this.#lowered;
    const isLower = this.#keys <= Math.max(this.#options.min, before.keys * NOTICEABLE);
    const change = state.latencyMs / before.latencyMs;
    if (isLower && !hasTimeout && change > NOTICEABLE && change < 1 / NOTICEABLE) {
      this.#toleratedMs = state.latencyMs / DECREASE;
      this.#keys = Math.max(this.#keys, before.keys);
    } else {
      this.#toleratedMs *= DECREASE;
      this.#keys = Math.floor(state.keys * DECREASE);
      this.#lowered = state;
    }
  }
}

function emptySample(): Sample {
  return { finished: 0, late: 0, tookMs: 0, running: 0, usedShare: 0, hasTimeout: false };
}
