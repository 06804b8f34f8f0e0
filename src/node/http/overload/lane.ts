import { ByteBudget } from "../../../core/limits/byte-budget.ts";
import { TenantShares, type Tenant } from "../../../core/limits/tenant-shares.ts";
import type { Instant } from "../../../ports/clock.ts";
import { AdaptiveLimit, type LimitOptions, type Usage } from "./adaptive-limit.ts";

export interface Claim {
  readonly keys: number;
  readonly user: Tenant;
}

interface Waiter {
  readonly since: Instant;
  readonly evict: () => void;
}

interface Interval extends Omit<Usage, "hasQueued" | "peak"> {
  readonly elapsedMs: number;
  readonly now: Instant;
}

/** The throughput is averaged over about this long. */
const THROUGHPUT_MS = 500;
/** A lane that was unused fewer updates ago has no part in an overload, and may get a burst that it can serve. */
const USED_UPDATES_MIN = 2;

/** The requests of one kind: those that run within its limit, and a queue that is fair between users. */
export class Lane {
  readonly limit: AdaptiveLimit;
  /** It counts keys. */
  readonly #window: ByteBudget;
  /** Oldest first. */
  readonly #waiters = new Set<Waiter>();
  /** The keys that run or wait. */
  readonly #held = new TenantShares();
  #running = 0;
  #keysPerMs = 0;
  #usedUpdates = 0;
  // Since the last update:
  #peak = 0;
  #released = 0;
  #hasQueued = false;

  constructor(options: LimitOptions) {
    this.limit = new AdaptiveLimit(options);
    this.#window = new ByteBudget(this.limit.keys);
  }

  get queued(): number {
    return this.#waiters.size;
  }

  /** How long the oldest request has waited. */
  delayMs(now: Instant): number {
    const [oldest] = this.#waiters;
    return now - (oldest?.since ?? now);
  }

  /** @returns false if the request must wait */
  enter({ keys, user }: Claim): boolean {
    if (!this.#window.enter(keys, user)) return false;
    this.#held.add(user, keys);
    this.#addRunning(keys);
    return true;
  }

  /**
   * Whether this user has its share of what the lane can start within `waitMs`.
   * @param keysMax a further limit on the running and queued keys together
   */
  isFullFor(user: Tenant, { keysMax, waitMs }: { keysMax: number; waitMs: number }): boolean {
    if (this.#usedUpdates < USED_UPDATES_MIN) return false;
    const { keys: limit } = this.limit;
    // Requests end in groups, so a shorter queue would leave the node without work.
    const max = Math.min(keysMax, limit + Math.max(limit / 2, this.#keysPerMs * waitMs));
    const held = this.#held;
    return held.total >= max && held.heldBy(user) >= max / held.tenants;
  }

  /** Queues a request after `enter` has failed. @returns a function that evicts it, unless its wait has ended */
  wait({ keys, user }: Claim, since: Instant, onEnd: (hasEntered: boolean) => void): () => void {
    const end = (hasEntered: boolean): void => {
      if (!this.#waiters.delete(waiter)) return;
      if (hasEntered) this.#addRunning(keys);
      else {
        this.#held.add(user, -keys);
        cancel();
      }
      onEnd(hasEntered);
    };
    const waiter = { since, evict: () => end(false) };
    const cancel = this.#window.wait(keys, () => end(true), user);
    this.#waiters.add(waiter);
    this.#held.add(user, keys);
    this.#hasQueued = true;
    return waiter.evict;
  }

  evictQueuedBefore(instant: Instant): void {
    for (const { evict, since } of this.#waiters) {
      if (since >= instant) return;
      evict();
    }
  }

  release({ keys, user }: Claim): void {
    this.#held.add(user, -keys);
    this.#running -= keys;
    this.#released += keys;
    this.#window.leave(keys, user);
  }

  update({ elapsedMs, now, ...usage }: Interval): void {
    const weight = Math.min(1, elapsedMs / THROUGHPUT_MS);
    const change = weight * (this.#released / elapsedMs - this.#keysPerMs);
    // Without a queue, a low throughput only shows a low demand.
    if (this.#hasQueued || change > 0) this.#keysPerMs += change;
    this.#usedUpdates = this.#peak === 0 ? 0 : this.#usedUpdates + 1;
    this.limit.update({ ...usage, hasQueued: this.#hasQueued, peak: this.#peak }, now);
    this.#peak = this.#running;
    this.#released = 0;
    this.#hasQueued = this.queued > 0;
    this.#window.resize(this.limit.keys);
  }

  #addRunning(keys: number): void {
    this.#running += keys;
    this.#peak = Math.max(this.#peak, this.#running);
  }
}
