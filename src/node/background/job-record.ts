import { isServerError, KvError } from "../../core/errors.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import {
  JOBS,
  type JobError,
  type JobId,
  type JobState,
  type JobStatus,
} from "../../ports/jobs.ts";
import { StorageError } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

const MESSAGE_LENGTH_MAX = 500;

export interface JobModules {
  readonly clock: Clock;
  /** Without it, the job is not reported. */
  readonly telemetry?: Pick<Telemetry, "jobs" | "metrics"> | undefined;
}

/** A job's own description of what has failed, which is reported as it is. Never keys, values or secrets. */
export class JobFailure extends Error {
  override readonly name = "JobFailure";
}

/** The history of one background job, for operators. It is listed in `telemetry.jobs`, and decides nothing. */
export class JobRecord {
  readonly #id: JobId;
  readonly #clock: Clock;
  readonly #telemetry: JobModules["telemetry"];
  readonly #waitsFor: (() => string | undefined) | undefined;
  #isRunning = false;
  #ended: "stopped" | "disabled" | undefined;
  #runs = 0;
  #failures = 0;
  #consecutiveFailures = 0;
  /** `#consecutiveFailures` when the latest run began. */
  #failuresBeforeRun = 0;
  #hasRunFailed = false;
  #startedAt: Instant = 0;
  #startedAtMs: number | undefined;
  #durationMs: number | undefined;
  #nextRunAtMs = Infinity;
  #lastError: JobError | undefined;

  /** @param waitsFor returns what keeps the job from beginning its work, if anything does */
  constructor(id: JobId, { clock, telemetry }: JobModules, waitsFor?: () => string | undefined) {
    this.#waitsFor = waitsFor;
    this.#id = { name: id.name, bucket: id.bucket };
    this.#clock = clock;
    this.#telemetry = telemetry;
    telemetry?.jobs.set(this.#key, this);
    // The series must exist before the first failure, or `increase` misses that.
    telemetry?.metrics.jobFailures.with(id.name).add(0);
  }

  get status(): JobStatus {
    const startedAtMs = this.#startedAtMs;
    const waitsFor = this.#ended === undefined ? this.#waitsFor?.() : undefined;
    const activity = this.#isRunning ? "running" : (this.#ended ?? "idle");
    const state: JobState = waitsFor === undefined ? activity : "blocked";
    const isScheduled = state === "idle" && this.#nextRunAtMs < Infinity;
    return {
      ...this.#id,
      purpose: JOBS[this.#id.name],
      state,
      waitsFor,
      runs: this.#runs,
      failures: this.#failures,
      consecutiveFailures: this.#consecutiveFailures,
      lastRun:
        startedAtMs === undefined ? undefined : { startedAtMs, durationMs: this.#durationMs },
      nextRunAtMs: isScheduled ? this.#nextRunAtMs : undefined,
      lastError: this.#lastError,
    };
  }

  scheduled(delayMs: number): void {
    this.#nextRunAtMs = Math.round(this.#clock.wallMs() + delayMs);
  }

  began(): void {
    this.#isRunning = true;
    this.#runs += 1;
    this.#failuresBeforeRun = this.#consecutiveFailures;
    this.#hasRunFailed = false;
    this.#startedAt = this.#clock.now();
    this.#startedAtMs = this.#clock.wallMs();
    this.#durationMs = undefined;
  }

  /** Counts against the latest run, once. That may have ended, if it has only started the work that failed. */
  failed(error: unknown): void {
    const message = reportableMessage(error).slice(0, MESSAGE_LENGTH_MAX);
    this.#lastError = { atMs: this.#clock.wallMs(), message };
    if (this.#hasRunFailed) return;
    this.#hasRunFailed = true;
    this.#failures += 1;
    this.#consecutiveFailures = this.#failuresBeforeRun + 1;
    this.#telemetry?.metrics.jobFailures.with(this.#id.name).add();
  }

  ended(): void {
    this.#isRunning = false;
    this.#durationMs = Math.round(this.#clock.now() - this.#startedAt);
    // A blocked run has done nothing, so it shows no recovery.
    if (!this.#hasRunFailed && this.#waitsFor?.() === undefined) this.#consecutiveFailures = 0;
  }

  /** A bucket's job leaves the list, which would otherwise grow with every mirror that has ever existed. */
  stopped(state: "stopped" | "disabled"): void {
    this.#ended ??= state;
    const jobs = this.#telemetry?.jobs;
    if (this.#id.bucket !== undefined && jobs?.get(this.#key) === this) jobs.delete(this.#key);
  }

  get #key(): string {
    return `${this.#id.name} ${this.#id.bucket ?? ""}`;
  }
}

/**
 * Reports end up in debug bundles, so only messages that are known to quote no data pass. A client's error may quote a
 * key or a counter, and a parser's its input.
 */
function reportableMessage(error: unknown): string {
  if (error instanceof JobFailure) return error.message;
  if (error instanceof KvError)
    return isServerError(error) ? `${error.code}: ${error.message}` : withheld(error.code);
  if (error instanceof StorageError) return `storage (${error.kind}): ${error.message}`;
  // A failed system call names only its path or address.
  if (error instanceof Error) return "syscall" in error ? error.message : withheld(error.name);
  return withheld("error");
}

function withheld(kind: string): string {
  return `${kind} (the message is left out, because it may quote data)`;
}
