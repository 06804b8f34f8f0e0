import { ERRORS, isErrorCode } from "../../../core/errors.ts";
import type { RequestTally } from "../../../ports/debug.ts";
import { METRICS } from "../../../ports/metrics.ts";

/** The upper bounds of the latency histograms' buckets. */
export const BOUNDS_MS = METRICS.requestDuration.buckets.map((seconds) => seconds * 1_000);

/** Reads the current values of one series: a counter's total, or the count in each bucket of a histogram. */
type Series = () => ArrayLike<number>;

const READS: ReadonlySet<string> = new Set(["read", "list"]);
const WRITES: ReadonlySet<string> = new Set(["write", "delete", "transaction"]);
/**
 * The kinds of round, as the label `op` of the replica metrics names them. `learn` is the timestamp query. `mint`, a
 * forwarded write, is in neither set, because its time includes that of other replicas.
 */
const REPLICA_READS: ReadonlySet<string> = new Set(["read", "learn", "list"]);
const REPLICA_WRITES: ReadonlySet<string> = new Set(["write", "write-back", "promise", "accept"]);

/**
 * Latency histograms of reads and writes, and the number of failures, for the console and `kv top`. They are sums over
 * the series of the Prometheus request metrics, computed on demand, so they add no cost per request.
 */
export class RequestCounts {
  readonly #clients = new Sum();
  readonly #replicas = new Map<string, Sum>();

  /**
   * Registers a new series of any metric. Those that do not count requests are ignored.
   *
   * @param labels the label values, in the order in which `METRICS` lists their names
   */
  add(metric: string, labels: readonly string[], series: Series): void {
    if (metric === "requests") {
      const [, , result = ""] = labels;
      if (isFailure(result)) this.#clients.failures.push(series);
    } else if (metric === "requestDuration") {
      const [op = ""] = labels;
      if (READS.has(op)) this.#clients.reads.push(series);
      if (WRITES.has(op)) this.#clients.writes.push(series);
    } else if (metric === "replicaAnswers") {
      const [peer = "", , result] = labels;
      if (result !== "ok") this.#sumOfReplica(peer).failures.push(series);
    } else if (metric === "replicaDuration") {
      const [peer = "", round = ""] = labels;
      if (REPLICA_READS.has(round)) this.#sumOfReplica(peer).reads.push(series);
      if (REPLICA_WRITES.has(round)) this.#sumOfReplica(peer).writes.push(series);
    }
  }

  #sumOfReplica(peer: string): Sum {
    return this.#replicas.getOrInsertComputed(peer, () => new Sum());
  }

  /** The client requests since the node started. */
  get total(): RequestTally {
    return this.#clients.tally;
  }

  /** The requests that this node has sent to a replica since it started. */
  ofReplica(node: string): RequestTally {
    return (this.#replicas.get(node) ?? new Sum()).tally;
  }
}

export function difference(after: RequestTally, before: RequestTally): RequestTally {
  const less = (name: "reads" | "writes"): readonly number[] =>
    after[name].map((count, at) => count - (before[name][at] ?? 0));
  return { reads: less("reads"), writes: less("writes"), failed: after.failed - before.failed };
}

class Sum {
  readonly reads: Series[] = [];
  readonly writes: Series[] = [];
  readonly failures: Series[] = [];

  get tally(): RequestTally {
    const [failed = 0] = sumOf(this.failures, 1);
    const length = BOUNDS_MS.length + 1;
    return { reads: sumOf(this.reads, length), writes: sumOf(this.writes, length), failed };
  }
}

/** Whether the cluster failed the request. A client's own error, such as a failed condition, does not count. */
function isFailure(result: string): boolean {
  if (!isErrorCode(result)) return false;
  return result === "overloaded" || (ERRORS[result].status ?? 500) >= 500;
}

function sumOf(all: readonly Series[], length: number): readonly number[] {
  const counts = all.map((series) => series());
  return Array.from({ length }, (_, at) =>
    counts.reduce((sum, count) => sum + (count[at] ?? 0), 0),
  );
}
