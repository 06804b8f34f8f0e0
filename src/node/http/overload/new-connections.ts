import type { Instant } from "../../../ports/clock.ts";
import { OVERLOAD_DELAY_MS, type OverloadDetector } from "./overload-detector.ts";

export interface Handshake {
  readonly begin: () => void;
  readonly close: () => void;
}

/** While connections keep arriving, they go first for `forMs` of every `everyMs`. */
const PRIORITY = { forMs: 200, everyMs: 300 };
/** In overload, a handshake costs as much as several requests, and adds nothing to the throughput. */
const HANDSHAKES = { perRequest: 0.03, perUpdate: 2, savedMax: 8 };
/** A handshake that has waited this long stands for a request that is queued in its client. */
const WAITING_CLIENT_MS = { min: 20, max: 200 };

/**
 * Brings new connections out of the kernel's queue, where their delay is invisible and a health probe waits with them.
 * Node.js accepts one connection per turn of the event loop, so turns must be short while more are pending: no queued
 * request starts meanwhile, and no TLS handshake.
 */
export class NewConnections {
  readonly #detector: OverloadDetector;
  /** Oldest first. */
  readonly #handshakes: (Handshake & { readonly since: Instant })[] = [];
  #handshakeBudget = 0;
  #hasAccepted = false;
  #priorityFrom: Instant = -Infinity;

  constructor(detector: OverloadDetector) {
    this.#detector = detector;
  }

  accepted(): void {
    this.#hasAccepted = true;
  }

  queue(handshake: Handshake, since: Instant): void {
    this.#handshakes.push({ ...handshake, since });
    this.#detector.arrived({ reusesConnection: false });
  }

  /** To be called once at the end of a turn. @returns whether the next turn belongs to new connections */
  takeNextTurn(now: Instant): boolean {
    if (!this.#hasAccepted) return false;
    this.#hasAccepted = false;
    if (now - this.#priorityFrom >= PRIORITY.everyMs) this.#priorityFrom = now;
    return now - this.#priorityFrom < PRIORITY.forMs;
  }

  /** In overload the newest goes first, because its client is the likeliest to still need it. @returns whether one began */
  beginHandshake(): boolean {
    const { isOverloaded } = this.#detector;
    if (isOverloaded && this.#handshakeBudget < 1) return false;
    const handshake = isOverloaded ? this.#handshakes.pop() : this.#handshakes.shift();
    if (handshake === undefined) return false;
    if (isOverloaded) this.#handshakeBudget -= 1;
    this.#detector.left("finished");
    handshake.begin();
    return true;
  }

  served(requests: number): void {
    this.#earn(requests * HANDSHAKES.perRequest);
  }

  delayMs(now: Instant): number {
    return now - (this.#handshakes[0]?.since ?? now);
  }

  /** Whether clients have more requests than connections right now. */
  areNeeded(now: Instant): boolean {
    const { max, min } = WAITING_CLIENT_MS;
    const waiting = this.#handshakes.findLast(({ since }) => now - since >= min);
    return waiting !== undefined && now - waiting.since <= max;
  }

  /** @returns how many connections it has closed */
  update(now: Instant, waitMsMax: number): number {
    this.#earn(HANDSHAKES.perUpdate);
    const limitMs = this.#detector.isOverloaded ? 2 * OVERLOAD_DELAY_MS : waitMsMax;
    const overdue = this.#handshakes.findLastIndex(({ since }) => now - since > limitMs) + 1;
    for (const { close } of this.#handshakes.splice(0, overdue)) {
      this.#detector.left("evicted");
      close();
    }
    return overdue;
  }

  #earn(handshakes: number): void {
    this.#handshakeBudget = Math.min(HANDSHAKES.savedMax, this.#handshakeBudget + handshakes);
  }
}
