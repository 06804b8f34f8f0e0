import type { Instant } from "../../../ports/clock.ts";

const SAMPLE_MS = 200;
/** Callers that start together, or that a stall has held up, add to the backlog in fewer samples than this. */
const SAMPLES_MIN = 5;
/**
 * A caller opens a connection for each request that finds none free. Thousands of those keep both sides too busy to
 * recover, so a flood of them is judged sooner than the delay could show it.
 *
 * The kernel queues 512 connections, and further ones come back a second later. So callers that all connect at once add
 * fewer in one run of updates, or else in a shorter one.
 */
const FLOOD = { connectionsMin: 600, returnedMin: 16, updatesMin: 5, updatesMax: 15 };
/** The node falls behind in a sample if its excess of requests is above this share of those that it has finished. */
const EXCESS_SHARE = 0.1;
/** A queue with a shorter delay is no backlog. */
const STANDING_MS = 50;
/** The delay at which a growing backlog is overload. */
const OVERLOAD_DELAY_MS = 1_000;
/** The same if no caller comes back for more, because the requests may then be one burst. */
const BURST_DELAY_MS = 5_000;
/** The overload is over after this long without a refusal. */
const CALM_MS = 2_000;
/**
 * How long an overloaded node lets requests wait. This grows, because waiting callers that come back at once after a
 * refusal would otherwise keep the node overloaded after a surge.
 */
const WAIT_MS = { min: 100, max: 500, perSample: 2 };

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
  /** The updates in a row that have each found more connections. */
  #flood = noFlood();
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
    if (reusesConnection) {
this.#sample.returned += 1;
this.#flood.returned += 1;
}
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
    if (this.#isOverloaded) this.#refusedAt = now;
  }

  /** @param delayMs how long the oldest queued request or handshake has waited */
  update({ connections, delayMs }: { connections: number; delayMs: number }, now: Instant): void {
    const isFlooded = this.#isFlooded(connections, delayMs);
    const isBehind = now - this.#sampledAt >= SAMPLE_MS && this.#isBehind(delayMs, now);
    if (!this.#isOverloaded) this.#waitMs = WAIT_MS.min;
    if (isFlooded || isBehind) this.#refusedAt = now;
    this.#isOverloaded = now - this.#refusedAt < CALM_MS;
  }

  #isFlooded(connections: number, delayMs: number): boolean {
    if (connections <= (this.#flood.connections.at(-1) ?? 0)) this.#flood = noFlood();
    const flood = this.#flood;
    flood.connections = [...flood.connections.slice(-FLOOD.updatesMax), connections];
    flood.hasQueued ||= delayMs >= STANDING_MS;
    const [before = 0, ...since] = flood.connections;
    const isLarge = connections - before >= FLOOD.connectionsMin && since.length >= FLOOD.updatesMin;
    return isLarge && flood.hasQueued && flood.returned >= FLOOD.returnedMin;
  }

  #isBehind(delayMs: number, now: Instant): boolean {
    const { abandoned, finished, growth, returned } = this.#sample;
    const tolerated = finished * EXCESS_SHARE;
    const isGivenUp = abandoned > tolerated;
    this.#sample = emptySample();
    this.#sampledAt = now;
    if (delayMs < STANDING_MS) this.#record = this.#present;
    const isBehind = delayMs >= STANDING_MS && growth + abandoned > tolerated;
    this.#samplesBehind = isBehind ? this.#samplesBehind + 1 : 0;
    const waitMs = isGivenUp ? WAIT_MS.min : this.#waitMs + WAIT_MS.perSample;
    this.#waitMs = Math.min(WAIT_MS.max, waitMs);
    const delayMsMax = returned > tolerated ? OVERLOAD_DELAY_MS : BURST_DELAY_MS;
    return this.#samplesBehind >= SAMPLES_MIN && (isGivenUp || delayMs >= delayMsMax);
  }
}

function noFlood(): { connections: number[]; returned: number; hasQueued: boolean } {
  return { connections: [], returned: 0, hasQueued: false };
}

function emptySample(): Record<
  "growth" | "returned" | "finished" | "abandoned" | "evicted",
  number
> {
  return { growth: 0, returned: 0, finished: 0, abandoned: 0, evicted: 0 };
}
