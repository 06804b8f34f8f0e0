import type { Clock, Instant } from "../../ports/clock.ts";

/** Fewer requests, such as those of health checks and lease renewals, do not slow background work. */
const BUSY_REQUESTS_PER_SECOND = 100;
const SAMPLE_MS = 250;
/** A repair looks like client requests: it reads its key twice, and the other replicas usually repair as well. */
const REQUESTS_PER_REPAIR = 5;

/**
 * Tells background work whether to yield to clients. Clients are busy if this node's replica serves many requests, or
 * its coordinator had operations in flight in two consecutive samples.
 */
export class ClientLoad {
  /** Whether client operations are in flight on this node. Set by its coordinator, which is created later. */
  isServing: () => boolean = () => false;
  /** The requests since the node started, including repairs. */
  totalRequests = 0;
  readonly #clock: Pick<Clock, "now">;
  #requests = 0;
  #sampledAt: Instant;
  #wasServing = false;
  #isBusy = false;

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
    this.#sampledAt = clock.now();
  }

  onRequest(count = 1): void {
    this.#requests += count;
    this.totalRequests += count;
  }

  /** Called for each key that this node repairs, so that background work does not yield to itself. */
  onRepair(): void {
    this.#requests -= REQUESTS_PER_REPAIR;
  }

  /** Samples are taken here, so that a request costs no clock reading and an idle node no timer. */
  checkBusy(): boolean {
    const now = this.#clock.now();
    if (now - this.#sampledAt >= SAMPLE_MS) this.#sample(now);
    return this.#isBusy;
  }

  #sample(now: Instant): void {
    const perSecond = (1_000 * this.#requests) / (now - this.#sampledAt);
    const isServing = this.isServing();
    this.#isBusy = perSecond >= BUSY_REQUESTS_PER_SECOND || (isServing && this.#wasServing);
    this.#wasServing = isServing;
    this.#requests = 0;
    this.#sampledAt = now;
  }
}
