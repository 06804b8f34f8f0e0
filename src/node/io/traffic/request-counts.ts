import { ERRORS, isErrorCode } from "../../../core/errors.ts";
import { METRICS } from "../../../ports/metrics.ts";

/** The client requests that were served in some period. */
export interface RequestTally {
  /** A latency histogram: one count per entry of {@link BOUNDS_MS}, and a last one for slower requests. */
  readonly reads: readonly number[];
  readonly writes: readonly number[];
  /** Requests that failed because of the node or the cluster, excluding client errors. */
  readonly failed: number;
}

export const BOUNDS_MS = METRICS.requestDuration.buckets.map((seconds) => seconds * 1_000);

/** What one combination of labels has counted so far. */
type Series = () => ArrayLike<number>;

const READS: ReadonlySet<string> = new Set(["read", "list"]);
const WRITES: ReadonlySet<string> = new Set(["write", "delete"]);

/** Sums the existing request metrics, so that it adds no cost per request. */
export class RequestCounts {
  readonly #reads: Series[] = [];
  readonly #writes: Series[] = [];
  readonly #failures: Series[] = [];

  /** To be called for every new combination of labels of every metric. */
  add(metric: string, [op = "", , result = ""]: readonly string[], series: Series): void {
    if (metric === "requests" && isFailure(result)) this.#failures.push(series);
    if (metric !== "requestDuration") return;
    if (READS.has(op)) this.#reads.push(series);
    if (WRITES.has(op)) this.#writes.push(series);
  }

  /** Since the node started. */
  get total(): RequestTally {
    const [failed = 0] = sumOf(this.#failures, 1);
    const length = BOUNDS_MS.length + 1;
    return { reads: sumOf(this.#reads, length), writes: sumOf(this.#writes, length), failed };
  }
}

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
