import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";

/** How many rows are in flight. `--concurrency` sets both numbers. */
export interface Concurrency {
  /** When batches do not help: values are large, or the cluster is slow or failing. */
  readonly base: number;
  readonly max: number;
}

/** Up to four full batches, so that `kv` and the nodes work at the same time. */
export const ADAPTIVE: Concurrency = { base: 64, max: 4 * BATCH_ITEMS_MAX };
