import { setImmediate as nextTurn } from "node:timers/promises";
import type { Instant, Timer } from "../ports/clock.ts";
import { EventHeap } from "../simulation/adapters/event-heap.ts";
import { SKIP_MS_MAX, unsettled, type ClusterTime } from "./cluster-time.ts";

/** Under constant load some event is always due. */
const DRAIN_MS_MAX = 500;

/** Time that passes like real time, as clients expect, but can skip the waits between its timers. */
export class SkippingTime implements ClusterTime {
  readonly #events = new EventHeap();
  readonly #wallOriginMs: number;
  #aheadMs = 0;
  /** The one real timer, which is set for the first event. */
  #alarm: { readonly at: Instant; readonly cancel: () => void } | undefined;

  /** @param behindMs how far the wall clock starts behind the machine's */
  constructor(behindMs: number) {
    this.#wallOriginMs = Date.now() - performance.now() - behindMs;
  }

  now(): Instant {
    return performance.now() + this.#aheadMs;
  }

  wallMs(): number {
    return this.#wallOriginMs + this.now();
  }

  after(delayMs: number, action: () => void): Timer {
    const at = this.now() + Math.max(0, delayMs);
    const timer = this.#events.add(at, action);
    if (at < (this.#alarm?.at ?? Infinity)) this.#setAlarm();
    return timer;
  }

  /** Moves the clocks forward at once, and runs the events that become due. */
  async jump(ms: number): Promise<void> {
    // Otherwise the jump would time out the messages in flight.
    await this.drain();
    this.#moveBy(ms);
    await this.drain();
  }

  async skipWhile(condition: () => boolean, limitMs = SKIP_MS_MAX): Promise<void> {
    const limit = this.now() + limitMs;
    // All work in the nodes waits for events of this time line, so none is running after a turn of the event loop.
    for (await nextTurn(); condition(); await nextTurn()) {
      const at = this.#events.nextAt ?? Infinity;
      if (at > limit) throw unsettled(limitMs);
      const waitMs = at - this.now();
      if (waitMs > 0) this.#moveBy(waitMs);
    }
  }

  /** Drops the pending events. */
  stop(): void {
    this.#alarm?.cancel();
  }

  /** Waits until no event is due: every message between nodes has then been handled, unless a fault holds it up. */
  async drain(): Promise<void> {
    const limit = this.now() + DRAIN_MS_MAX;
    do await nextTurn();
    while ((this.#events.nextAt ?? Infinity) <= Math.min(this.now(), limit));
  }

  #moveBy(ms: number): void {
    this.#aheadMs += ms;
    this.#setAlarm();
  }

  #setAlarm(): void {
    this.#alarm?.cancel();
    this.#alarm = undefined;
    const at = this.#events.nextAt;
    if (at === undefined) return;
    const waitMs = at - this.now();
    if (waitMs > 0) {
      const timer = setTimeout(this.#ring, Math.min(waitMs, SKIP_MS_MAX));
      this.#alarm = { at, cancel: () => clearTimeout(timer) };
    } else {
      const immediate = setImmediate(this.#ring);
      this.#alarm = { at, cancel: () => clearImmediate(immediate) };
    }
  }

  readonly #ring = (): void => {
    if ((this.#events.nextAt ?? Infinity) <= this.now()) this.#events.take()?.();
    this.#setAlarm();
  };
}
