import { latin1Text } from "../../core/encoding/bytes.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { sleep, type Clock } from "../../ports/clock.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";

/**
 * Coalesces identical change feed requests, which are common because one change wakes all subscribers. A request shares
 * the response of an identical one, provided that work on it has not started yet.
 */
export class SharedResponses {
  readonly #clock: Clock;
  readonly #budget: ByteBudget;
  readonly #due = new Map<string, Promise<ChangesResult>>();

  constructor(concurrencyMax: number, { clock }: { readonly clock: Clock }) {
    this.#clock = clock;
    this.#budget = new ByteBudget(concurrencyMax);
  }

  /** @param gatherMs how long to wait for identical requests before starting */
  respond(
    request: ChangesRequest,
    gatherMs: number,
    make: () => Promise<ChangesResult>,
  ): Promise<ChangesResult> {
    const query = requestKeyOf(request);
    const due = this.#due.get(query);
    if (due !== undefined) return due;
    const response = this.#waitForCapacity(request, gatherMs).then(async () => {
      this.#due.delete(query);
      return this.#runAndRelease(request, make);
    });
    this.#due.set(query, response);
    return response;
  }

  async #waitForCapacity({ user }: ChangesRequest, gatherMs: number): Promise<void> {
    if (gatherMs > 0) await sleep(this.#clock, gatherMs);
    if (!this.#budget.enter(1, user))
      await new Promise<void>((resolve) => this.#budget.wait(1, resolve, user));
  }

  async #runAndRelease<T>({ user }: ChangesRequest, make: () => Promise<T>): Promise<T> {
    try {
      return await make();
    } finally {
      this.#budget.leave(1, user);
    }
  }
}

function requestKeyOf({ bucket, prefix, since, limit, withValues }: ChangesRequest): string {
  return JSON.stringify([bucket, latin1Text(prefix), since, limit, withValues]);
}
