/** Larger values are cheaper as response bodies than as JSON, and would soon fill a batch's response. */
const READ_BYTES_MAX = 16 * 1024;
/** The average size of reads follows about this many of the latest. */
const READS_AVERAGED = 16;
/**
 * A node that does not state its concurrency runs this many operations of a batch at a time, all under one deadline.
 * In a larger batch, the later calls would spend their timeout waiting for the earlier ones.
 */
const DEFAULT_CONCURRENCY = 16;
/** How long such a node limits the batches of its endpoint, which may be a proxy for nodes of several releases. */
const DEFAULT_CONCURRENCY_MS = 60_000;

/** What the client has learned about coalescing calls for one endpoint. */
export class BatchPolicy {
  readonly #now: () => number;
  #suspendedUntil = -Infinity;
  #readBytes = 0;
  #callsMax = DEFAULT_CONCURRENCY;
  #limitedUntil = -Infinity;

  constructor(now: () => number) {
    this.#now = now;
  }

  allows(kind: "reads" | "writes"): boolean {
    if (kind === "reads" && this.#readBytes > READ_BYTES_MAX) return false;
    return this.#suspendedUntil <= this.#now();
  }

  get callsMax(): number {
    return this.#callsMax;
  }

  /** @param header the `KV-Batch-Concurrency` of a batch's response */
  observeConcurrency(header: string | undefined): void {
    const stated = Number(header);
    if (!Number.isInteger(stated) || stated < DEFAULT_CONCURRENCY) {
      this.#callsMax = DEFAULT_CONCURRENCY;
      this.#limitedUntil = this.#now() + DEFAULT_CONCURRENCY_MS;
    } else if (this.#limitedUntil <= this.#now()) this.#callsMax = stated;
  }

  /** The endpoint does not take batches. That may change, for example when its proxy is upgraded. */
  suspend(ms: number): void {
    this.#suspendedUntil = this.#now() + ms;
  }

  /** @param bytes the size of the response to these reads */
  observeReads(count: number, bytes: number): void {
    const weight = Math.min(1, count / READS_AVERAGED);
    this.#readBytes += weight * (bytes / count - this.#readBytes);
  }
}
