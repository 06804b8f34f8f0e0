import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import { KvError } from "../../core/errors.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { BatchItem, BatchResult, ReadResult } from "../../ports/operations.ts";
import { sizeOf } from "./batch.ts";
import type { Batches } from "./batches.ts";

/** The size of the first batch, when the size of the values is still unknown. */
const FIRST_READS = 4;

interface PageLimits {
  /** The page ends before the value that would exceed this size, but always includes its first value. */
  readonly bytesMax: number;
  /** No further batch starts after this: a short page is a success, a late one is a failure. */
  readonly lastBatchAt: Instant;
  readonly endsAt: Instant;
}

export interface ReadValuesModules {
  readonly batches: Pick<Batches, "run">;
  readonly clock: Clock;
}

/**
 * Reads the values for one page of a listing or a change feed, in batches sized to what will probably fit. Stops at the
 * first value that does not fit or cannot be read in time.
 *
 * @returns the results for a prefix of `reads`, in order; at least one, unless `reads` is empty
 * @throws KvError when the first read fails
 */
export async function readValues(
  reads: readonly Extract<BatchItem, { kind: "read" }>[],
  { bytesMax, lastBatchAt, endsAt }: PageLimits,
  { batches, clock }: ReadValuesModules,
): Promise<readonly ReadResult[]> {
  const page: ReadResult[] = [];
  let bytes = 0;
  let largestBytes = 1;
  let batchSize = FIRST_READS;
  while (page.length < reads.length && (page.length === 0 || clock.now() <= lastBatchAt)) {
    const items = reads.slice(page.length, page.length + batchSize);
    const timeoutMs = Math.max(1, endsAt - clock.now());
    const results = await batches.run({ items, timeoutMs }).catch(asFailure);
    for (const read of results) {
      if (read.kind === "failed" && page.length === 0) throw read.error;
      if (read.kind !== "read") return page;
      const size = sizeOf(read.result);
      if (bytes > 0 && bytes + size > bytesMax) return page;
      page.push(read.result);
      bytes += size;
      largestBytes = Math.max(largestBytes, size);
    }
    const likelyToFit = Math.floor((bytesMax - bytes) / largestBytes);
    batchSize = Math.min(BATCH_ITEMS_MAX, Math.max(1, likelyToFit));
  }
  return page;
}

function asFailure(error: unknown): readonly BatchResult[] {
  if (error instanceof KvError) return [{ kind: "failed", error }];
  throw error;
}
