import { KvError } from "../../core/errors.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

export const OVERLOAD_RETRY_AFTER_MS = 1_000;

interface ConcurrencyLimitOptions {
  /** The limit's label in metrics. */
  readonly bound: string;
  readonly max: number;
  /** What is limited, as a plural noun for error messages. */
  readonly what: string;
}

/** Limits the number of concurrent operations of one kind. Excess operations are rejected, not queued. */
export class ConcurrencyLimit {
  readonly #options: ConcurrencyLimitOptions;
  readonly #telemetry: Telemetry;
  #taken = 0;

  constructor(options: ConcurrencyLimitOptions, { telemetry }: { readonly telemetry: Telemetry }) {
    this.#options = options;
    this.#telemetry = telemetry;
  }

  /** @throws KvError `overloaded` if the limit is reached */
  async run<T>(work: () => Promise<T>): Promise<T> {
    const { bound, max, what } = this.#options;
    if (this.#taken >= max) {
      this.#telemetry.metrics.refused.with(bound).add();
      throw new KvError(
        "overloaded",
        `too many ${what} are in progress on this node (limit ${max}); retry later`,
        {
          retryAfterMs: OVERLOAD_RETRY_AFTER_MS,
        },
      );
    }
    this.#taken += 1;
    try {
      return await work();
    } finally {
      this.#taken -= 1;
    }
  }
}
