import { LogRateLimiter } from "../../../core/limits/log-rate-limiter.ts";
import { traceFields } from "../../../core/trace-context.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { QueuedWrite } from "./commit-requests.ts";

/** A shorter merge read nothing from disk, and is not worth a span. */
const TRACED_MERGE_MS_MIN = 1;

interface CommitPhases {
  /** The writes left the queue. */
  readonly takenAt: Instant;
  /** The old records were read and merged, and the write to the storage began. */
  readonly readAt: Instant;
  readonly sync: boolean;
}

/** Reports the batches of the `CommitQueue` in metrics, in traces and, if they are slow, in the log. */
export class CommitReporter {
  readonly #options: { readonly slowOperationMs: number };
  readonly #modules: BaseModules;
  readonly #slowLogBudget = new LogRateLimiter({ perSecond: 1, burst: 5 });

  constructor(options: { readonly slowOperationMs: number }, modules: BaseModules) {
    this.#options = options;
    this.#modules = modules;
  }

  /** Call this as soon as the batch is stored. */
  report(writers: readonly QueuedWrite[], phases: CommitPhases): void {
    const { clock, telemetry } = this.#modules;
    // A batch of metadata alone would distort the histogram of batch sizes.
    if (writers.length > 0) telemetry.metrics.commitBatch.with().observe(writers.length);
    telemetry.metrics.commitDuration
      .with(phases.sync ? "sync" : "async")
      .observe((clock.now() - phases.readAt) / 1000);
    if (telemetry.tracer !== undefined) traceCommit(writers, phases, clock);
    this.#logIfSlow(writers, phases);
  }

  /** Logs the duration of each phase if the first writer of a commit had to wait too long. */
  #logIfSlow(writers: readonly QueuedWrite[], { takenAt, readAt, sync }: CommitPhases): void {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    const queuedAt = writers[0]?.queuedAt ?? takenAt;
    if (now - queuedAt < this.#options.slowOperationMs) return;
    const suppressed = this.#slowLogBudget.take(now);
    if (suppressed === undefined) {
      telemetry.metrics.refused.with("commitLinesMax").add();
      return;
    }
    const phases = {
      queueMs: Math.round(takenAt - queuedAt),
      readMs: Math.round(readAt - takenAt),
      [sync ? "fsyncMs" : "writeMs"]: Math.round(now - readAt),
    };
    const traced = traceFields(writers.find(({ span }) => span !== undefined)?.span);
    telemetry.log.info(
      { ...phases, ...traced, writes: writers.length, suppressed },
      "a commit was slow",
    );
  }
}

/** Adds the phases of a commit that has just ended to each traced write in it. */
function traceCommit(
  writers: readonly QueuedWrite[],
  { takenAt, readAt, sync }: CommitPhases,
  clock: Clock,
): void {
  for (const { span, queuedAt } of writers) {
    if (span === undefined) continue;
    const now = clock.now();
    span.record("commit queue", { startedAgoMs: now - queuedAt, endedAgoMs: now - takenAt });
    if (readAt - takenAt >= TRACED_MERGE_MS_MIN) {
      span.record("merge", { startedAgoMs: now - takenAt, endedAgoMs: now - readAt });
    }
    const batch = { "quorate.commit.writes": writers.length };
    span.record(
      sync ? "fsync" : "buffered write",
      { startedAgoMs: now - readAt, endedAgoMs: 0 },
      batch,
    );
  }
}
