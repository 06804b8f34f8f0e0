import { KvError } from "../../core/errors.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { TenantShares, type Tenant } from "../../core/limits/tenant-shares.ts";

export const OVERLOAD_RETRY_AFTER_MS = 1_000;

interface ConcurrencyLimitOptions {
  /** The limit's label in metrics. */
  readonly bound: string;
  readonly max: number;
  /** What is limited, as a plural noun for error messages. */
  readonly what: string;
}

/** Limits concurrent operations of one kind, fairly between users. Excess operations are rejected, not queued. */
export class ConcurrencyLimit {
  readonly #options: ConcurrencyLimitOptions;
  readonly #telemetry: Telemetry;
  readonly #taken = new TenantShares();

  constructor(options: ConcurrencyLimitOptions, { telemetry }: { readonly telemetry: Telemetry }) {
    this.#options = options;
    this.#telemetry = telemetry;
  }

  /** @throws KvError `overloaded` if the limit is reached */
  acquire(user: Tenant): Disposable {
    const { bound, max, what } = this.#options;
    if (!this.#taken.admits(user, 1, max)) {
      this.#telemetry.metrics.refused.with(bound).add();
      const detail = `too many ${what} are in progress on this node (limit ${max}); retry later`;
      throw new KvError("overloaded", detail, { retryAfterMs: OVERLOAD_RETRY_AFTER_MS });
    }
    this.#taken.add(user, 1);
    return { [Symbol.dispose]: () => this.#taken.add(user, -1) };
  }

  async run<T>(user: Tenant, work: () => Promise<T>): Promise<T> {
    using _slot = this.acquire(user);
    return await work();
  }
}
