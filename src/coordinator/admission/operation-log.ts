import type { Mode } from "../../core/buckets/bucket.ts";
import { isServerError, KvError } from "../../core/errors.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import { LogRateLimiter } from "../../core/limits/log-rate-limiter.ts";
import { keyHash, partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import { traceFields } from "../../core/trace-context.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import type { Traced } from "../../ports/operations.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { LogFields } from "../../ports/telemetry.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import type { OperationLabel } from "../../core/key-operations.ts";

const LINES_PER_SECOND = 10;
const LINES_BURST = 50;
/** A replica is named as slow if the rounds waited for it for this share of the operation's duration in total. */
const SLOW_REPLICA_SHARE = 0.25;
/** Shorter waits do not count, because even a quick round ends without its slowest replica. */
const WAIT_SHARE_MIN = 0.05;

export interface OperationLogOptions {
  readonly slowOperationMs: number;
}

export interface OperationLogModules extends BaseModules {
  readonly replicas: Replicas;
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
  /** Has the operation's trace span, and its phases: the timing of each round of requests to replicas. */
  readonly opContext: OperationContext;
  /** undefined: it succeeded. */
  readonly error: unknown;
}

/**
 * Logs one line, with a breakdown of its time, for each operation that was slow or failed for a server-side reason. The
 * lines are rate-limited.
 */
export class OperationLog {
  readonly #slowOperationMs: number;
  readonly #modules: OperationLogModules;
  readonly #limiter = new LogRateLimiter({ perSecond: LINES_PER_SECOND, burst: LINES_BURST });

  constructor({ slowOperationMs }: OperationLogOptions, modules: OperationLogModules) {
    this.#slowOperationMs = slowOperationMs;
    this.#modules = modules;
  }

  ended(operation: EndedOperation): void {
    this.#logIfNotable(operation);
    operation.opContext.releasePhases();
  }

  #logIfNotable(operation: EndedOperation): void {
    const { error, durationMs } = operation;
    const failed = error !== undefined && isServerError(error);
    if (!failed && durationMs < this.#slowOperationMs) return;
    const { clock, replicas, telemetry } = this.#modules;
    // The number of lines dropped since the last one; undefined if this line must be dropped too.
    const suppressed = this.#limiter.take(clock.now());
    if (suppressed === undefined) {
      telemetry.metrics.refused.with("operationLinesMax").add();
      return;
    }
    const slowReplicas =
      durationMs < this.#slowOperationMs ? [] : slowReplicasOf(operation, replicas);
    const fields = {
      ...fieldsOf(operation),
      ...(slowReplicas.length > 0 && { slowReplicas }),
      ...(suppressed > 0 && { suppressed }),
    };
    if (failed) telemetry.log.warn(fields, "an operation failed");
    else telemetry.log.info(fields, "an operation was slow");
  }
}

function fieldsOf(operation: EndedOperation): LogFields {
  const { op, mode, key, keys, request, durationMs, opContext, error } = operation;
  const { bucket, requestId, traceparent } = request;
  return {
    op,
    mode,
    bucket,
    ...(key !== undefined && { partition: partitionOfRecordKey(key), keyHash: keyHash(key) }),
    ...(keys !== undefined && { keys }),
    requestId,
    ...(traceparent !== undefined && { traceparent }),
    ...traceFields(opContext.span ?? request.span, traceparent),
    durationMs: Math.round(durationMs),
    phases: opContext
      .phases()
      .map(({ phase, ms, end, replicas }) => ({ phase, ms, end, replicas })),
    ...resultOf(error),
  };
}

/**
 * The replicas that delayed the operation. `phases`, one per round, has the same information, but with the replicas'
 * ids as field names, by which log stores cannot group.
 *
 * A sequencer that responds late may only have waited for the key's lock or for other replicas. If it is this node, its
 * rounds are among the phases, and show which. Otherwise the only evidence here is the failure detector's.
 */
function slowReplicasOf(
  { opContext, durationMs }: EndedOperation,
  peers: Replicas,
): readonly NodeId[] {
  const { begunAt } = opContext.deadline;
  const wasSilent = (node: NodeId): boolean => peers.wasSilentSince(node, begunAt);
  const culpritsOf = (replica: NodeId, waitsFor?: readonly NodeId[]): readonly NodeId[] => {
    if (waitsFor === undefined || wasSilent(replica)) return [replica];
    const silent = waitsFor.filter(wasSilent);
    return silent.length === 0 && peers.isCongested(replica) ? [replica] : silent;
  };
  const totalsMs = new Map<NodeId, number>();
  for (const { end, ms, replicas = {}, waitsFor } of opContext.phases()) {
    for (const [replica, response] of Object.entries(replicas) as [NodeId, number | string][]) {
      // A number is a response time. `silent`: no response by the end of the round. Any other text is a failure, and
      // its time is known only for a sequencer, which is its round's only recipient, or if it has ended the round.
      const hasEndedRound =
        typeof response === "string" && end === "unreachable" && wasSilent(replica);
      const waitedMs =
        response === "silent" || waitsFor !== undefined || hasEndedRound ? ms : response;
      if (typeof waitedMs !== "number" || waitedMs < WAIT_SHARE_MIN * durationMs) continue;
      for (const node of culpritsOf(replica, waitsFor))
        totalsMs.set(node, (totalsMs.get(node) ?? 0) + waitedMs);
    }
  }
  // While this process was stalled, a response may have been waiting to be read.
  const stalledMs = peers.stalledMsSince(begunAt);
  for (const [node, totalMs] of totalsMs) totalsMs.set(node, totalMs - stalledMs);
  totalsMs.set(peers.self, Math.max(0, totalsMs.get(peers.self) ?? 0) + stalledMs);
  const slow = [...totalsMs].filter(([, totalMs]) => totalMs >= SLOW_REPLICA_SHARE * durationMs);
  return slow.map(([node]) => node).toSorted();
}

function resultOf(error: unknown): LogFields {
  if (error === undefined) return { result: "ok" };
  if (!(error instanceof KvError)) return { result: "internal" };
  // The message of a client's error may quote its data, such as a counter's value.
  const detail = isServerError(error) && { detail: error.message };
  return { result: error.code, outcome: error.outcome, ...detail };
}
