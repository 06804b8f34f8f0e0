import type { Clock, Instant } from "../../ports/clock.ts";

/** Fewer requests, such as those of health checks and lease renewals, do not slow a transfer. */
const BUSY_REQUESTS_PER_SECOND = 100;
const SAMPLE_MS = 250;

/** Measures whether this node's replica is serving enough requests that transfers should yield to them. */
export class ClientLoad {
  readonly #clock: Pick<Clock, "now">;
  #requests = 0;
  #since: Instant;
  #isBusy = false;

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
    this.#since = clock.now();
  }

  onRequest(): void {
    this.#requests += 1;
  }

  /** Samples are taken here, so that a request costs no clock reading and an idle node no timer. */
  checkBusy(): boolean {
    const now = this.#clock.now();
    if (now - this.#since >= SAMPLE_MS) {
      this.#isBusy = (1_000 * this.#requests) / (now - this.#since) >= BUSY_REQUESTS_PER_SECOND;
      this.#requests = 0;
      this.#since = now;
    }
    return this.#isBusy;
  }
}
