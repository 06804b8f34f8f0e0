import type { Instant } from "../../ports/clock.ts";
import { SerialQueue } from "./serial-queue.ts";
import type { ClientLoad } from "./client-load.ts";
import type { Worker } from "./worker.ts";
import { TokenBucket } from "../../core/limits/token-bucket.ts";

// The pause after a step is `factor` times the step's duration, up to `pauseMsMax`. So with a factor of 9 the job works
// a tenth of the time, and with 2 a third.
/** Work that is not urgent, whether or not clients are busy. */
const ROUTINE = { factor: 9, pauseMsMax: 5_000 };
/** Urgent work, while clients are busy. */
const YIELDING = { factor: 2, pauseMsMax: 1_000 };
/** Urgent work with `canWait`, while clients are busy. */
const DEFERRING = { ...YIELDING, factor: ROUTINE.factor };
/** How long one sign of client load makes urgent work yield. */
const YIELD_MS = 1_000;
/** The time within which a changed rate limit applies. */
const RATE_POLL_MS = 1_000;
/** The token bucket's capacity, as time at the full rate. It lets a job catch up after a late timer. */
const BURST_MS = 50;
/** For `perSecondMin`, a smaller step counts as this many units. Steps that find nothing would otherwise never pause. */
const STEP_UNITS_MIN = 100;

interface Pace {
  /**
   * Routine work takes at most a tenth of the time. Urgent work, which restores redundancy or which somebody waits for,
   * takes a third while clients are busy, and otherwise all of it.
   */
  readonly isUrgent: () => boolean;
  /** Urgent work that restores no redundancy, such as a cleanup, takes only a tenth while clients are busy. */
  readonly canWait?: boolean;
  /** The rate limit, in the job's own unit, such as keys or bytes. */
  readonly perSecond?: () => number;
  /** The rate that the job must reach, whatever share of the time that takes. It applies to {@link Pacer.pace}. */
  readonly perSecondMin?: () => number;
  readonly clientLoad?: Pick<ClientLoad, "checkBusy"> | undefined;
}

export interface StepCost {
  /** What counts towards the rate limit. */
  readonly units: number;
  /** From 0 to 1: the share of the step's time that was load, not network latency. Only that share causes a pause. */
  readonly weight: number;
}

/**
 * Paces the steps of a background job. A token bucket enforces its rate limit, and each step is followed by a pause in
 * proportion to its duration. So the more loaded the CPUs, disks or network are, the slower the job gets, but it never
 * stops. Nothing is delayed once the worker is stopped.
 */
export class Pacer {
  readonly #worker: Worker;
  readonly #pace: Pace;
  /** Runs concurrent steps one at a time while the job yields to clients. */
  readonly #serialSteps = new SerialQueue();
  #yieldsUntil: Instant = -Infinity;
  /** A step's cost is known only afterwards, so the step overdraws the bucket, and the next one waits out the debt. */
  readonly #bucket = new TokenBucket();

  constructor(worker: Worker, pace: Pace) {
    this.#worker = worker;
    this.#pace = pace;
  }

  get perSecond(): number {
    return this.#pace.perSecond?.() ?? Infinity;
  }

  /**
   * Clients were busy within the last second, on this node or another that takes part, so urgent work slows down too.
   */
  get isYielding(): boolean {
    return this.#worker.clock.now() < this.#yieldsUntil;
  }

  /** Called when a node that takes part in the work is busy. */
  onBusy(): void {
    this.#yieldsUntil = this.#worker.clock.now() + YIELD_MS;
  }

  /**
   * For a job that runs one step at a time: call this after each step, to pause. By default, the step is all that the
   * worker has done since its last pause. A job with concurrent steps uses {@link step}.
   */
  async pace(units = 0, tookMs = this.#worker.clock.now() - this.#worker.resumedAt): Promise<void> {
    // Refills only up to the step's start, so that the bucket's capacity does not cut off what accrued during the step.
    this.#refill(this.#worker.clock.now() - tookMs);
    this.#bucket.take(units);
    const pauseMs = Math.min(this.#pauseAfter(tookMs), this.#spareMs(units));
    await this.#worker.pause(Math.max(pauseMs, this.#pollDebtMs()));
    await this.#awaitTokens();
  }

  /** Runs one of several concurrent steps when it is due. While the job yields, they run one at a time. */
  async step<T>(work: () => Promise<T>, costOf: (result: T) => StepCost): Promise<T> {
    const { clock } = this.#worker;
    const paced = async (): Promise<T> => {
      const begun = clock.now();
      const result = await work();
      const { units, weight } = costOf(result);
      this.#bucket.take(units);
      await this.#worker.pause(this.#pauseAfter((clock.now() - begun) * weight));
      return result;
    };
    await this.#awaitTokens();
    return this.#pollYielding() ? this.#serialSteps.run(paced) : paced();
  }

  /** Like `isYielding`, but first samples this node's client load. */
  #pollYielding(): boolean {
    if (this.#pace.clientLoad?.checkBusy() === true) this.onBusy();
    return this.isYielding;
  }

  #pauseAfter(tookMs: number): number {
    const isUrgent = this.#pace.isUrgent();
    if (isUrgent && !this.#pollYielding()) return 0;
    const whileBusy = this.#pace.canWait === true ? DEFERRING : YIELDING;
    const { factor, pauseMsMax } = isUrgent ? whileBusy : ROUTINE;
    return Math.min(Math.round(factor * tookMs), pauseMsMax);
  }

  /** The longest pause after this step that keeps the job at `perSecondMin`. */
  #spareMs(units: number): number {
    const { clock, resumedAt } = this.#worker;
    const allowedMs =
      (1_000 * Math.max(units, STEP_UNITS_MIN)) / (this.#pace.perSecondMin?.() ?? 0);
    return Math.floor(allowedMs - (clock.now() - resumedAt));
  }

  async #awaitTokens(): Promise<void> {
    for (let ms = this.#pollDebtMs(); ms > 0 && !this.#worker.isStopped; ms = this.#pollDebtMs())
      await this.#worker.pause(ms);
  }

  /**
   * Refills the bucket, and returns how long to pause for its debt. The result is not positive if there is no debt or
   * no rate limit.
   */
  #pollDebtMs(): number {
    this.#refill(this.#worker.clock.now());
    // Without a rate limit the quotient can be NaN, which `|| 0` replaces.
    return Math.min(Math.ceil((-1_000 * this.#bucket.tokens) / this.perSecond), RATE_POLL_MS) || 0;
  }

  #refill(until: Instant): void {
    const perMs = this.perSecond / 1_000;
    if (until <= this.#bucket.refilledAt) return;
    this.#bucket.refill(until, { tokens: perMs, everyMs: 1, capacity: BURST_MS * perMs });
  }
}
