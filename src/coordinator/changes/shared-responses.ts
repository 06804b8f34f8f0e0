import { latin1Text } from "../../core/encoding/bytes.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { sleep } from "../../ports/clock.ts";
import type { Clock } from "../../ports/clock.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";

/**
 * Coalesces identical change feed requests, which are common because one change wakes all subscribers. A request shares
 * the response of an identical one, provided that work on it has not started yet.
 */
export class SharedResponses {
  readonly #clock: Clock;
  readonly #room: ByteBudget;
  readonly #due = new Map<string, Promise<ChangesResult>>();

  constructor(concurrencyMax: number, { clock }: { readonly clock: Clock }) {
    this.#clock = clock;
    this.#room = new ByteBudget(concurrencyMax);
  }

  /** @param gatherMs how long to wait for identical requests before starting */
  answer(
    request: ChangesRequest,
    gatherMs: number,
    make: () => Promise<ChangesResult>,
  ): Promise<ChangesResult> {
    const question = questionOf(request);
    const due = this.#due.get(question);
    if (due !== undefined) return due;
    const answer = this.#turn(gatherMs).then(async () => {
      this.#due.delete(question);
      return this.#made(make);
    });
    this.#due.set(question, answer);
    return answer;
  }

  async #turn(gatherMs: number): Promise<void> {
    if (gatherMs > 0) await sleep(this.#clock, gatherMs);
    if (!this.#room.enter(1)) await new Promise<void>((resolve) => this.#room.wait(1, resolve));
  }

  async #made<T>(make: () => Promise<T>): Promise<T> {
    try {
      return await make();
    } finally {
      this.#room.leave(1);
    }
  }
}

function questionOf({ bucket, prefix, since, limit, withValues }: ChangesRequest): string {
  return JSON.stringify([bucket, latin1Text(prefix), since, limit, withValues]);
}
