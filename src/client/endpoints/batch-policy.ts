/** Larger values are cheaper as response bodies than as JSON, and would soon fill a batch's response. */
const READ_BYTES_MAX = 16 * 1024;
/** The average size of reads follows about this many of the latest. */
const READS_AVERAGED = 16;

/** What the client has learned about coalescing calls for one endpoint. */
export class BatchPolicy {
  readonly #now: () => number;
  #suspendedUntil = -Infinity;
  #readBytes = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  allows(kind: "reads" | "writes"): boolean {
    if (kind === "reads" && this.#readBytes > READ_BYTES_MAX) return false;
    return this.#suspendedUntil <= this.#now();
  }

  /** The endpoint does not take batches. That may change, for example when its proxy is reconfigured. */
  suspend(ms: number): void {
    this.#suspendedUntil = this.#now() + ms;
  }

  /** @param bytes the size of the response to these reads */
  observeReads(count: number, bytes: number): void {
    const weight = Math.min(1, count / READS_AVERAGED);
    this.#readBytes += weight * (bytes / count - this.#readBytes);
  }
}
