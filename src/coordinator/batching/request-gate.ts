import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import type { Clock, Instant } from "../../ports/clock.ts";

/** Clients that were answered together return together, and the first of them finds nothing in flight. */
const NEXT_WAVE_MS_MAX = 20;

/** Requests that are released together. */
class Wave {
  size = 0;
  release: (size: number) => void = () => undefined;
  readonly released = new Promise<number>((resolve) => {
    this.release = resolve;
  });
}

/**
 * Holds the single requests of one event-loop turn until its end. Each arrives in an event of its own, and only rounds
 * that start in the same tick can share their messages (`SharedRounds`).
 *
 * A request waits here before all of its checks, so the wait is as harmless as a delay in the network.
 */
export class RequestGate {
  readonly #clock: Clock;
  #wave: Wave | undefined;
  #expectsUntil: Instant = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the requests that wait now have been released; undefined if there are none. */
  get released(): Promise<unknown> | undefined {
    return this.#wave?.released;
  }

  /** Whether other requests are waiting, or likely to follow in this turn. */
  expectsMore(now: Instant): boolean {
    return this.#wave !== undefined || now < this.#expectsUntil;
  }

  /** @returns how many requests are released together, including this one */
  wait(): Promise<number> {
    const wave = (this.#wave ??= new Wave());
    wave.size += 1;
    if (wave.size === 1) this.#clock.soon(() => this.#release(wave));
    if (wave.size === BATCH_ITEMS_MAX) this.#release(wave);
    return wave.released;
  }

  #release(wave: Wave): void {
    if (this.#wave !== wave) return;
    this.#wave = undefined;
    this.#expectsUntil = wave.size > 1 ? this.#clock.now() + NEXT_WAVE_MS_MAX : -Infinity;
    wave.release(wave.size);
  }
}
