import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { JobName } from "../../ports/jobs.ts";
import { JobRecord, type JobModules } from "./job-record.ts";

const HELD_POLL_MS = 200;

export interface Job {
  /** Operators see the job under this name. undefined: it only reads the clock, so there is nothing to report. */
  readonly name: JobName | undefined;
  /** Of a job that exists once for each mirror. */
  readonly bucket?: string;
  /** One run. A long one checks `isStopped` between its steps. @returns the delay before the next, if not `everyMs` */
  readonly run: () => Promise<number | void>;
  /** The delay after each run. Without it, the job runs only when it is woken. */
  readonly everyMs?: number;
  /** The delay between `start` and the first run. Default: `everyMs`. */
  readonly firstMs?: number;
  /** The delay after a failed run, which `wake` does not shorten. It applies only with `onError`. */
  readonly retryMs?: number;
  /** Without it, a failed run is a bug, and its error is left unhandled. */
  readonly onError?: (error: unknown) => void;
  /** The worker is stopped from the start. */
  readonly isDisabled?: boolean;
  /** Only for operators: what keeps the job from beginning its work, if anything does. */
  readonly waitsFor?: (() => string | undefined) | undefined;
  /** While this is true, a run that is due waits, and one in progress stays in its next pause. */
  readonly isHeld?: (() => boolean) | undefined;
}

/** Runs a background job, periodically or on demand, and one run at a time. A class with one job extends it. */
export class Worker {
  readonly clock: Clock;
  /** When the current run began, or its last `pause` ended. A job that paces itself measures its steps from here. */
  resumedAt: Instant = 0;
  readonly #job: Job;
  readonly #record: JobRecord | undefined;
  readonly #pauses = new Map<Timer, () => void>();
  #timer: Timer | undefined;
  /** When the next run is due; Infinity if none is. */
  #nextAt: Instant = Infinity;
  #lastRun: Promise<void> = Promise.resolve();
  #isRunning = false;
  #isStopped: boolean;

  constructor(modules: JobModules, job: Job) {
    const { bucket, name } = job;
    this.clock = modules.clock;
    this.#job = job;
    this.#record = name && new JobRecord({ name, bucket }, modules, job.waitsFor);
    this.#isStopped = job.isDisabled === true;
    if (this.#isStopped) this.#record?.stopped("disabled");
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** A run is in progress or scheduled. */
  get isPending(): boolean {
    return this.#isRunning || this.#nextAt < Infinity;
  }

  start(): void {
    this.wake(this.#job.firstMs ?? this.#job.everyMs ?? Infinity);
  }

  /** Begins a run within this delay, or as soon after it as the current run has ended. */
  wake(delayMs = 0): void {
    const at = this.clock.now() + delayMs;
    if (this.#isStopped || at >= this.#nextAt) return;
    this.#nextAt = at;
    if (!this.#isRunning) this.#schedule(delayMs);
  }

  /** Sleeps within a run. Returns early once the worker is stopped. */
  async pause(delayMs: number): Promise<void> {
    if (!this.#isStopped && delayMs > 0) await this.#sleep(delayMs);
    while (this.#job.isHeld?.() === true && !this.#isStopped) await this.#sleep(HELD_POLL_MS);
    this.resumedAt = this.clock.now();
  }

  /** Reports an error that the job handles itself. One that `run` throws is reported anyway. */
  noteFailure(error: unknown): void {
    this.#record?.failed(error);
  }

  /** Ends all pauses, and begins no further run. Requests in flight are not cancelled. */
  stop(): void {
    this.#isStopped = true;
    this.#record?.stopped("stopped");
    this.#timer?.cancel();
    for (const [timer, resolve] of this.#pauses) {
      timer.cancel();
      resolve();
    }
    this.#pauses.clear();
  }

  /** Stops, and waits for the current run. Call it before closing the storage that the job uses. */
  async close(): Promise<void> {
    this.stop();
    await this.#lastRun;
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.clock.after(delayMs, () => {
        this.#pauses.delete(timer);
        resolve();
      });
      this.#pauses.set(timer, resolve);
    });
  }

  /** Replaces the scheduled run. A delay of 0 or less runs the job synchronously, and Infinity schedules nothing. */
  #schedule(delayMs: number): void {
    this.#timer?.cancel();
    this.#record?.scheduled(delayMs);
    if (this.#isStopped || delayMs === Infinity) return;
    if (delayMs > 0) this.#timer = this.clock.after(delayMs, () => this.#schedule(0));
    else this.#lastRun = this.#run();
  }

  async #run(): Promise<void> {
    const { everyMs = Infinity, isHeld, onError, retryMs, run } = this.#job;
    this.#isRunning = true;
    if (isHeld?.() === true) await this.pause(0);
    this.#nextAt = Infinity;
    this.resumedAt = this.clock.now();
    let delayMs = everyMs;
    this.#record?.began();
    try {
      delayMs = (await run()) ?? everyMs;
      this.#record?.ended();
    } catch (error) {
      this.#record?.failed(error);
      this.#record?.ended();
      this.#record?.scheduled(retryMs ?? Infinity);
      if (onError === undefined) throw error;
      onError(error);
      // The retry delay is spent inside the run, where `wake` cannot shorten it. The next run follows at once.
      if (retryMs !== undefined) delayMs = 0;
      await this.pause(retryMs ?? 0);
    }
    const now = this.clock.now();
    // A `wake` during the run may have asked for an earlier one.
    delayMs = Math.min(delayMs, this.#nextAt - now);
    this.#isRunning = false;
    this.#nextAt = now + delayMs;
    this.#schedule(delayMs);
  }
}
