import type { Mode } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import { LogRateLimiter } from "../../core/limits/log-rate-limiter.ts";
import { keyHash, partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import { traceFields } from "../../core/trace-context.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Traced } from "../../ports/operations.ts";
import type { LogFields, Telemetry } from "../../ports/telemetry.ts";
import type { Deadline, LoggedPhase } from "../engine/deadline.ts";
import type { OperationLabel } from "../../core/key-operations.ts";

const LINES_PER_SECOND = 10;
const LINES_BURST = 50;
const TOO_MANY_REQUESTS = 429;
const SERVER_ERROR_STATUS_MIN = 500;
/** A replica is named as slow if one round waited for it for this share of the operation's duration. */
const SLOW_REPLICA_SHARE = 0.25;

export interface OperationLogOptions {
  readonly slowOperationMs: number;
}

interface EndedOperation {
  /** `mint`: an operation that a coordinator has forwarded to this replica, which orders the key's writes. */
  readonly op: OperationLabel | "transaction" | "explain" | "list" | "changes" | "mint";
  readonly mode: Mode | undefined;
  /** undefined: the operation concerned many keys. */
  readonly key: RecordKey | undefined;
  /** The number of keys, if the operation handled several of a batch together. */
  readonly keys?: number | undefined;
  readonly request: Traced & { readonly bucket: BucketName };
  readonly durationMs: number;
  /** Also has the operation's trace span, and its phases: the timing of each round of requests to replicas. */
  readonly deadline: Deadline;
  /** undefined: it succeeded. */
  readonly error: unknown;
}

/**
 * Logs one line, with a breakdown of its time, for each operation that was slow or failed for a server-side reason. The
 * lines are rate-limited.
 */
export class OperationLog {
  readonly #slowOperationMs: number;
  readonly #modules: { readonly clock: Clock; readonly telemetry: Telemetry };
  readonly #limiter = new LogRateLimiter({ perSecond: LINES_PER_SECOND, burst: LINES_BURST });

  constructor(
    { slowOperationMs }: OperationLogOptions,
    modules: { readonly clock: Clock; readonly telemetry: Telemetry },
  ) {
    this.#slowOperationMs = slowOperationMs;
    this.#modules = modules;
  }

  ended(operation: EndedOperation): void {
    const { error, durationMs } = operation;
    const failed = error !== undefined && isServerError(error);
    if (!failed && durationMs < this.#slowOperationMs) return;
    const { clock, telemetry } = this.#modules;
    // The number of lines dropped since the last one; undefined if this line must be dropped too.
    const suppressed = this.#limiter.take(clock.now());
    if (suppressed === undefined) {
      telemetry.metrics.refused.with("operationLinesMax").add();
      return;
    }
    const slowReplicas =
      durationMs < this.#slowOperationMs
        ? []
        : slowReplicasOf(operation.deadline.phases(), durationMs);
    const fields = {
      ...fieldsOf(operation),
      ...(slowReplicas.length > 0 && { slowReplicas }),
      ...(suppressed > 0 && { suppressed }),
    };
    if (failed) telemetry.log.warn(fields, "an operation failed");
    else telemetry.log.info(fields, "an operation was slow");
  }
}

/** Includes 429: a client that is refused by a limit has sent nothing invalid. */
function isServerError(error: unknown): boolean {
  if (!(error instanceof KvError)) return true;
  return error.status === TOO_MANY_REQUESTS || error.status >= SERVER_ERROR_STATUS_MIN;
}

function fieldsOf(operation: EndedOperation): LogFields {
  const { op, mode, key, keys, request, durationMs, deadline, error } = operation;
  const { bucket, requestId, traceparent } = request;
  return {
    op,
    mode,
    bucket,
    ...(key !== undefined && { partition: partitionOfRecordKey(key), keyHash: keyHash(key) }),
    ...(keys !== undefined && { keys }),
    requestId,
    ...(traceparent !== undefined && { traceparent }),
    ...traceFields(deadline.span ?? request.span, traceparent),
    durationMs: Math.round(durationMs),
    phases: deadline.phases(),
    ...resultOf(error),
  };
}

/**
 * The replicas that delayed the operation. `phases`, one per round, has the same information, but with the replicas'
 * ids as field names, by which log stores cannot group.
 */
function slowReplicasOf(phases: readonly LoggedPhase[], durationMs: number): readonly string[] {
  const slow = new Set<string>();
  for (const { ms, replicas = {} } of phases) {
    for (const [replica, response] of Object.entries(replicas)) {
      // A number is a response time. `silent`: no response by the end of the round. Any other text is a failure.
      const waitedMs = response === "silent" ? ms : response;
      if (typeof waitedMs !== "number") continue;
      if (waitedMs >= SLOW_REPLICA_SHARE * durationMs) slow.add(replica);
    }
  }
  return [...slow].toSorted();
}

function resultOf(error: unknown): LogFields {
  if (error === undefined) return { result: "ok" };
  if (!(error instanceof KvError)) return { result: "internal" };
  // The message of a client's error may quote its data, such as a counter's value.
  const detail = isServerError(error) && { detail: error.message };
  return { result: error.code, outcome: error.outcome, ...detail };
}
