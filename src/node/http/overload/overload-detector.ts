import type { Instant } from "../../../ports/clock.ts";

/** Callers that give up sooner than this are impatient, and no reason to refuse the others. */
export const DELAY_MS_MIN = 1_000;
/** An overload begins only on so many requests. Commits are grouped, so an update may see one lost and none served. */
const SAMPLE_MIN = 32;
/** The overload is over after this long without a refusal. */
const CALM_MS = 2_000;
/** How often the allowance doubles. */
const DOUBLING_MS = 2_000;

/**
 * - `served`: it has finished, and its caller is still there.
 * - `lost`: its caller has given up, it has timed out in the queue, or the node had no connection left for it.
 *   `NewConnections` adds the requests that are lost before their TLS handshake.
 */
type RequestEnd = "served" | "lost" | "refused";

/**
 * Decides when the process refuses requests: only once waiting has failed.
 *
 * A long queue proves nothing. It may be a burst, or a fixed number of callers that wait for their responses, and a
 * refusal would then fail a request that was going to succeed.
 */
export class OverloadDetector {
  #isOverloaded = false;
  #allowance = 1;
  #failedAt: Instant = -Infinity;
  #refusedAt: Instant = -Infinity;
  #counts: Record<RequestEnd, number> = { served: 0, lost: 0, refused: 0 };

  get isOverloaded(): boolean {
    return this.#isOverloaded;
  }

  /**
   * The factor on what an overloaded process admits. It is 1 when waiting has just failed, and then keeps growing.
   * Otherwise refused callers that come back at once would keep the process overloaded for ever.
   */
  get allowance(): number {
    return this.#allowance;
  }

  count(end: RequestEnd, requests = 1): void {
    this.#counts[end] += requests;
  }

  /**
   * @param delayMs how long the oldest queued request or connection has waited
   * @returns whether waiting has just failed
   */
  update(delayMs: number, now: Instant): boolean {
    const { lost, refused, served } = this.#counts;
    const isSuspect = this.#isOverloaded || delayMs >= DELAY_MS_MIN;
    const isTooFew = isSuspect && !this.#isOverloaded && lost + served < SAMPLE_MIN;
    this.#counts = isTooFew ? { served, lost, refused: 0 } : { served: 0, lost: 0, refused: 0 };
    const hasFailed = isSuspect && !isTooFew && lost > served;
    if (hasFailed) this.#failedAt = now;
    if (hasFailed || (this.#isOverloaded && refused > 0)) this.#refusedAt = now;
    this.#isOverloaded = now - this.#refusedAt < CALM_MS;
    this.#allowance = this.#isOverloaded ? 2 ** ((now - this.#failedAt) / DOUBLING_MS) : 1;
    return hasFailed;
  }
}
