import type { NodeId } from "../ids.ts";

/** The rate is the average over this time, so it soon reflects a new limit or load. */
const RATE_WINDOW_MS = 10_000;
const SAMPLE_MS = 500;
/** The total is extrapolated from at least this many partitions. */
const PARTITIONS_MIN = 4;

export interface CopyEstimate {
  /** The records copied so far, each counted once however many sources have it. */
  readonly bytesDone: number;
  /** null until enough partitions are complete. */
  readonly bytesTotal: number | null;
  /** The average of the last 10 seconds. */
  readonly bytesPerSecond: number;
  /** null if the total is unknown, or the copy has stalled. */
  readonly leftMs: number | null;
}

/**
 * Measures the progress of a resync or an inbound transfer for the node's status, and estimates the rest. Keys are
 * placed by hash, so the complete partitions are a random sample of all. Times are the caller's monotonic milliseconds.
 */
export class CopyProgress {
  readonly #begunAt: number;
  /** For each incomplete partition, the bytes that each source has supplied. */
  readonly #partial = new Map<number, Map<NodeId, number>>();
  readonly #complete = { partitions: 0, bytes: 0 };
  #samples: { readonly at: number; bytes: number }[] = [];

  constructor(now: number) {
    this.#begunAt = now;
  }

  /** An attempt starts at the partition's first key, so earlier ones no longer count. */
  begin(partition: number): void {
    this.#partial.set(partition, new Map());
  }

  advance(
    partition: number,
    page: { readonly source: NodeId; readonly bytes: number },
    now: number,
  ): void {
    const before = this.#bytesOf(partition);
    const sources = this.#partial.get(partition);
    sources?.set(page.source, (sources.get(page.source) ?? 0) + page.bytes);
    const bytes = this.#bytesOf(partition) - before;
    const last = this.#samples.at(-1);
    if (last !== undefined && now - last.at < SAMPLE_MS) last.bytes += bytes;
    else this.#samples = [...this.#recent(now), { at: now, bytes }];
  }

  complete(partition: number): void {
    this.#complete.partitions += 1;
    this.#complete.bytes += this.#bytesOf(partition);
    this.#partial.delete(partition);
  }

  estimate({
    partitionsLeft,
    now,
  }: {
    readonly partitionsLeft: number;
    readonly now: number;
  }): CopyEstimate {
    const { partitions, bytes } = this.#complete;
    const bytesDone = [...this.#partial.keys()].reduce(
      (sum, one) => sum + this.#bytesOf(one),
      bytes,
    );
    const windowMs = Math.max(SAMPLE_MS, Math.min(RATE_WINDOW_MS, now - this.#begunAt));
    const recentBytes = this.#recent(now).reduce((sum, sample) => sum + sample.bytes, 0);
    const bytesPerSecond = Math.round((1_000 * recentBytes) / windowMs);
    if (partitions < PARTITIONS_MIN)
      return { bytesDone, bytesTotal: null, bytesPerSecond, leftMs: null };
    const bytesTotal = Math.max(bytesDone, Math.round(bytes * (1 + partitionsLeft / partitions)));
    const leftMs =
      bytesPerSecond === 0 ? null : Math.round((1_000 * (bytesTotal - bytesDone)) / bytesPerSecond);
    return { bytesDone, bytesTotal, bytesPerSecond, leftMs };
  }

  /** All sources supply mostly the same records, so only the one that has supplied most counts. */
  #bytesOf(partition: number): number {
    return Math.max(0, ...(this.#partial.get(partition)?.values() ?? []));
  }

  #recent(now: number): readonly { readonly at: number; bytes: number }[] {
    return this.#samples.filter(({ at }) => now - at < RATE_WINDOW_MS);
  }
}
