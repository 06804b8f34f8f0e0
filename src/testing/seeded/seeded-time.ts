import type { Instant, Timer } from "../../ports/clock.ts";
import { VirtualClock } from "../../simulation/adapters/virtual-clock.ts";
import { SKIP_MS_MAX, unsettled, type ClusterTime } from "../cluster-time.ts";
import type { Run } from "./run.ts";

const CHECK_MS = 5_000;
/** The nodes run on for this long after the application has gone to sleep, which suffices for hints and a resync. */
const WIND_DOWN_MS = 45_000;
/** They resume this long before it wakes, and recover as from any pause: see `MemoryCluster.advanceTime`. */
const WARM_UP_MS = 10_000;

/**
 * The nodes' time in a run. Heartbeats make each virtual hour cost seconds, so while the application sleeps for long,
 * all machines are paused together. Their clocks keep moving.
 */
export class SeededTime implements ClusterTime {
  readonly #run: Run;
  readonly #machines: VirtualClock;
  readonly #latencyMsMax: number;
  /** When the application is due to wake, and since when that has been so. */
  #sleep = { until: 0, since: 0 };

  constructor(run: Run, latencyMsMax: number) {
    this.#run = run;
    this.#machines = new VirtualClock(run);
    this.#latencyMsMax = latencyMsMax;
    run.after(CHECK_MS, () => this.#checkSleep());
  }

  now(): Instant {
    return this.#run.now();
  }

  wallMs(): number {
    return this.#run.wallMs();
  }

  after(delayMs: number, action: () => void): Timer {
    return this.#machines.after(delayMs, action);
  }

  jump(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#run.wakeAfter(ms, resolve));
  }

  /** It does not wait until the nodes are idle, or no fault could ever interrupt a request. */
  async drain(): Promise<void> {
    await this.jump(this.#latencyMsMax);
    await this.jump(0);
  }

  skipWhile(condition: () => boolean, limitMs = SKIP_MS_MAX): Promise<void> {
    const run = this.#run;
    const limit = run.now() + limitMs;
    return new Promise((resolve, reject) => {
      const check = (): void => {
        const holds = condition();
        if (holds && run.now() <= limit) return;
        run.watchers.delete(check);
        run.wakers.delete(check);
        // As an event, so that its effects settle before the next one.
        run.wakeAfter(0, holds ? () => reject(unsettled(limitMs)) : resolve);
      };
      run.watchers.add(check);
      run.wakers.set(check, run.now());
    });
  }

  stop(): void {
    this.#machines.stop();
  }

  #checkSleep(): void {
    const run = this.#run;
    const until = run.wakers.values().reduce((a, b) => Math.min(a, b), Infinity);
    if (until !== this.#sleep.until) this.#sleep = { until, since: run.now() };
    const pauseMs = until - WARM_UP_MS - run.now();
    if (pauseMs < CHECK_MS || run.now() - this.#sleep.since < WIND_DOWN_MS)
      return void run.after(CHECK_MS, () => this.#checkSleep());
    this.#machines.pause();
    run.pausedMs += pauseMs;
    run.after(pauseMs, () => {
      this.#machines.resume();
      this.#checkSleep();
    });
  }
}
