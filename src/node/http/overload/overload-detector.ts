import type { Instant } from "../../../ports/clock.ts";

const SAMPLE_MS = 300;
/** Callers that start together, or that a stall has held up, add to the backlog in fewer samples than this. */
const SAMPLES_MIN = 3;
/** The node falls behind in a sample if its excess of requests is above this share of those that it has finished. */
const EXCESS_SHARE = 0.1;
/** A queue with a shorter delay is no backlog. */
const STANDING_MS = 100;
/** The delay at which a growing backlog is overload. */
export const OVERLOAD_DELAY_MS = 1_000;
/** The same if no caller comes back for more, because the requests may then be one burst. */
const BURST_DELAY_MS = 5_000;
/** The overload is over after this long without a refusal. */
const CALM_MS = 2_000;
/**
 * How long an overloaded node lets requests wait. This grows, because waiting callers that come back at once after a
 * refusal would otherwise keep the node overloaded after a surge.
 */
const WAIT_MS = { min: 100, max: 500, perSample: 6 };

/**
 * Tells overload from a backlog that limits itself.
 *
 * A fixed number of callers that wait for their responses cannot overload a node, however long they queue: a refusal
 * would only fail a request that was going to succeed. Callers that arrive at a fixed rate can. Their sign is a backlog
 * that keeps reaching new heights, or that only their giving up keeps from growing.
 */
export class OverloadDetector {
  #isOverloaded = false;
  #waitMs = WAIT_MS.min;
  #refusedAt: Instant = -Infinity;
  #sampledAt: Instant = -Infinity;
  #samplesBehind = 0;
  /** The requests and handshakes in this process, queued or running. */
  #present = 0;
  /** The most that were present since the backlog began. */
  #record = 0;
  #sample = emptySample();

  get isOverloaded(): boolean {
    return this.#isOverloaded;
  }

  get waitMs(): number {
    return this.#waitMs;
  }

  get present(): number {
    return this.#present;
  }

  arrived({ reusesConnection }: { readonly reusesConnection: boolean }): void {
    if (reusesConnection) this.#sample.returned += 1;
    this.#present += 1;
    if (this.#present <= this.#record) return;
    this.#record = this.#present;
    this.#sample.growth += 1;
  }

  left(how: "finished" | "abandoned" | "evicted"): void {
    this.#present -= 1;
    this.#sample[how] += 1;
  }

  refused(now: Instant): void {
    this.#refusedAt = now;
  }

  /** @param delayMs how long the oldest queued request or handshake has waited */
  update(delayMs: number, now: Instant): void {
    if (now - this.#sampledAt < SAMPLE_MS) return;
    const { abandoned, finished, growth, returned } = this.#sample;
    const tolerated = finished * EXCESS_SHARE;
    const isGivenUp = abandoned > tolerated;
    this.#sample = emptySample();
    this.#sampledAt = now;
    if (delayMs < STANDING_MS) this.#record = this.#present;
    const isBehind = delayMs >= STANDING_MS && growth + abandoned > tolerated;
    this.#samplesBehind = isBehind ? this.#samplesBehind + 1 : 0;
    if (this.#isOverloaded) {
      const waitMs = isGivenUp ? WAIT_MS.min : this.#waitMs + WAIT_MS.perSample;
      this.#waitMs = Math.min(WAIT_MS.max, waitMs);
      this.#isOverloaded = now - this.#refusedAt < CALM_MS;
      return;
    }
    const delayMsMax = returned > tolerated ? OVERLOAD_DELAY_MS : BURST_DELAY_MS;
    this.#isOverloaded = this.#samplesBehind >= SAMPLES_MIN && (isGivenUp || delayMs >= delayMsMax);
    this.#waitMs = WAIT_MS.min;
    this.#refusedAt = now;
  }
}

function emptySample(): Record<
  "growth" | "returned" | "finished" | "abandoned" | "evicted",
  number
> {
  return { growth: 0, returned: 0, finished: 0, abandoned: 0, evicted: 0 };
}
