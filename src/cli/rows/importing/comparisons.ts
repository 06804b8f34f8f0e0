import { valueBytesOf, WINDOW_BYTES_MAX } from "../import-rows.ts";
import { ordered } from "../ordered.ts";
import type { RowClient } from "../row-client.ts";
import type { ExistingKeys } from "./existing-keys.ts";
import type { Job } from "./job.ts";
import type { CheckedRow } from "./unclear-expiry.ts";

interface Modules {
  readonly client: RowClient;
  readonly existing: ExistingKeys;
  readonly onRefused: (row: CheckedRow, error: unknown) => Promise<void>;
}

/** Compares the rows of a check with their keys, many at a time, and in the order of the rows. */
export class Comparisons {
  readonly #job: Job;
  readonly #modules: Modules;
  #rows: CheckedRow[] = [];
  #bytes = 0;

  constructor(job: Job, modules: Modules) {
    this.#job = job;
    this.#modules = modules;
  }

  /** @returns whether it is time to flush */
  add(row: CheckedRow): boolean {
    this.#rows.push(row);
    this.#bytes += valueBytesOf(row);
    return this.#rows.length >= this.#job.flags.concurrency.max || this.#bytes >= WINDOW_BYTES_MAX;
  }

  /** @throws if a key cannot be read */
  async flush(): Promise<void> {
    const { flags, targets, timeoutMs } = this.#job;
    const { client, existing, onRefused } = this.#modules;
    const rows = this.#rows;
    [this.#rows, this.#bytes] = [[], 0];
    // Values that are too large for a batch are read in the second, narrower stage, which limits the memory they take.
    const prefetched = ordered(rows, flags.concurrency.max, async (row) => {
      return { row, get: await client.prefetch(row.key, { bucket: row.bucket, timeoutMs }) };
    });
    const reads = ordered(prefetched, flags.concurrency.base, async ({ row, get }) => {
      return { row, found: await get() };
    });
    for await (const { row, found } of reads) {
      try {
        existing.decide(row, await targets.of(row.bucket), found);
      } catch (error) {
        await onRefused(row, error);
      }
    }
  }
}
