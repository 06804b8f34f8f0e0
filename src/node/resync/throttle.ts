import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Pauses } from "../pauses.ts";
import { SerialQueue } from "../serial-queue.ts";
import type { ClientLoad } from "./client-load.ts";

/** While yielding, the pause after a page as a multiple of the time that the page took. */
const YIELD_FACTOR = 2;
/** How long one sign of client load makes the transfer yield. */
const YIELD_MS = 1_000;
/** A page of this size earns the full pause. The time of a nearly empty one is latency, not load. */
const FULL_PAGE_BYTES = 16 * 1024;
/** The longest single pause, and so the time within which a new limit applies. */
const PAUSE_MS_MAX = 1_000;
/** The token bucket holds the bytes of this time, which makes up for late timers. */
const BURST_MS = 50;

export interface ThrottleOptions {
  readonly resyncBytesPerSecond: number;
}

export interface ThrottleModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
}

interface PageCost {
  /** The bytes that were read. */
  readonly bytes: number;
  /** The bytes that count towards the rate limit. */
  readonly limitedBytes: number;
}

/**
 * Paces the pages of a transfer. A token bucket enforces the rate limit. While clients are active, the transfer also
 * yields: pages run one at a time, and each is followed by a pause in proportion to its duration. So the more loaded
 * the CPUs, disks or network are, the slower the transfer gets, but it never stops.
 */
export class Throttle {
  readonly #options: ThrottleOptions;
  readonly #modules: ThrottleModules;
  readonly #pauses: Pauses;
  readonly #yielding = new SerialQueue();
  #yieldsUntil: Instant = -Infinity;
  /** Bytes that may be transferred now. Negative after a page, whose size is not known in advance. */
  #tokens = 0;
  #refilledAt: Instant = -Infinity;

  /** @param pauses once they end, nothing is delayed any more */
  constructor(options: ThrottleOptions, modules: ThrottleModules, pauses: Pauses) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = pauses;
  }

  get bytesPerSecond(): number {
    return this.#modules.clusterConfig().transferLimit ?? this.#options.resyncBytesPerSecond;
  }

  get isYielding(): boolean {
    return this.#modules.clock.now() < this.#yieldsUntil;
  }

  /** Called when a node that takes part in the transfer is busy. */
  onBusy(): void {
    this.#yieldsUntil = this.#modules.clock.now() + YIELD_MS;
  }

  /** Transfers one page when it is due. */
  async run<T>(transfer: () => Promise<T>, costOf: (result: T) => PageCost): Promise<T> {
    const { clientLoad, clock } = this.#modules;
    const paced = async (pauseFactor: number): Promise<T> => {
      const begun = clock.now();
      const result = await transfer();
      const { bytes, limitedBytes } = costOf(result);
      this.#tokens -= limitedBytes;
      const pauseMs = pauseFactor * (clock.now() - begun) * Math.min(1, bytes / FULL_PAGE_BYTES);
      await this.#pauses.pause(Math.min(Math.round(pauseMs), PAUSE_MS_MAX));
      return result;
    };
    await this.#awaitTokens();
    if (clientLoad.checkBusy()) this.onBusy();
    return this.isYielding ? this.#yielding.run(() => paced(YIELD_FACTOR)) : paced(0);
  }

  async #awaitTokens(): Promise<void> {
    while (!this.#pauses.ended) {
      const now = this.#modules.clock.now();
      const bytesPerMs = this.bytesPerSecond / 1_000;
      const refill = (now - this.#refilledAt) * bytesPerMs;
      this.#tokens = Math.min(this.#tokens + refill, BURST_MS * bytesPerMs);
      this.#refilledAt = now;
      if (this.#tokens >= 0) return;
      await this.#pauses.pause(Math.min(Math.ceil(-this.#tokens / bytesPerMs), PAUSE_MS_MAX));
    }
  }
}
