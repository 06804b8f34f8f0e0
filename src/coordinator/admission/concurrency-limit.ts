import { KvError } from "../../core/errors.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

export const OVERLOAD_RETRY_AFTER_MS = 1_000;

interface SlotsOptions {
  /** The bound's name in metrics. */
  readonly bound: string;
  readonly max: number;
  /** What runs here, as the error message calls it. */
  readonly what: string;
}

/** Bounds how much work of one kind is under way at a time. */
export class ConcurrencyLimit {
  readonly #options: SlotsOptions;
  readonly #telemetry: Telemetry;
  #taken = 0;

  constructor(options: SlotsOptions, { telemetry }: { readonly telemetry: Telemetry }) {
    this.#options = options;
    this.#telemetry = telemetry;
  }

  /** @throws KvError `overloaded` while all are taken */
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
