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
  /** Counts pages, not bytes: it limits how many are built at a time, fairly among users. */
  readonly #budget: ByteBudget;
  /**
   * The responses on which work has not started. A page that has started may miss a change that a new request must see.
   */
  readonly #waiting = new Map<string, Promise<ChangesResult>>();

  constructor(concurrencyMax: number, { clock }: { readonly clock: Clock }) {
    this.#clock = clock;
    this.#budget = new ByteBudget(concurrencyMax);
  }

  /** @param gatherMs how long to wait for identical requests before starting */
  respond(
    request: ChangesRequest,
    gatherMs: number,
    buildPage: () => Promise<ChangesResult>,
  ): Promise<ChangesResult> {
    const query = requestKeyOf(request);
    const waiting = this.#waiting.get(query);
    if (waiting !== undefined) return waiting;
    const response = this.#waitForCapacity(request, gatherMs).then(async () => {
      this.#waiting.delete(query);
      return this.#runAndRelease(request, buildPage);
    });
    this.#waiting.set(query, response);
    return response;
  }

  async #waitForCapacity({ user }: ChangesRequest, gatherMs: number): Promise<void> {
    if (gatherMs > 0) await sleep(this.#clock, gatherMs);
    if (!this.#budget.enter(1, user))
      await new Promise<void>((resolve) => this.#budget.wait(1, resolve, user));
  }

  async #runAndRelease<T>({ user }: ChangesRequest, buildPage: () => Promise<T>): Promise<T> {
    try {
      return await buildPage();
    } finally {
      this.#budget.leave(1, user);
    }
  }
}

function requestKeyOf({ bucket, prefix, since, limit, withValues }: ChangesRequest): string {
  return JSON.stringify([bucket, latin1Text(prefix), since, limit, withValues]);
}
