import { hasCode } from "../../core/errors.ts";
import { isTransient } from "../exit-code.ts";
import { BucketConflict } from "./row-buckets.ts";
import type { Concurrency } from "./concurrency.ts";

/** The minimum run of failures that counts as an outage. A few consecutive keys may share replicas that are down. */
const ROWS_MIN = 8;

/**
 * Decides when to give up on the remaining rows: no node responds, too few replicas do, the bucket is at its quota or
 * closed by its mirror, the rows need a finalised upgrade, or their buckets conflict.
 */
export class Outage {
  readonly #rowsMax: number;
  #rows = 0;

  constructor({ concurrency }: { readonly concurrency: Concurrency }) {
    this.#rowsMax = Math.max(concurrency.base, ROWS_MIN);
  }

  done(): void {
    this.#rows = 0;
  }

  /** Records a failed row. @returns whether to give up on the remaining rows */
  failed(error: unknown): boolean {
    if (
      hasCode(
        error,
        "unreachable",
        "quota-exceeded",
        "bucket-read-only",
        "bucket-not-ready",
        "upgrade-incomplete",
      ) ||
      error instanceof BucketConflict
    )
      return true;
    // Any other failure, such as an invalid row, does not show that the nodes respond.
    if (isTransient(error)) this.#rows += 1;
    return this.#rows >= this.#rowsMax;
  }
}
