import { ByteBudget } from "../../../core/limits/byte-budget.ts";
import { TenantShares, type Tenant } from "../../../core/limits/tenant-shares.ts";
import type { Instant } from "../../../ports/clock.ts";
import { AdaptiveLimit, type LimitOptions } from "./adaptive-limit.ts";

export interface Claim {
  readonly keys: number;
  readonly user: Tenant;
}

interface Waiter {
  readonly since: Instant;
  readonly evict: () => void;
}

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
  // Since the last update:
  #peak = 0;
  #hasQueued = false;

  constructor(options: LimitOptions) {
    this.limit = new AdaptiveLimit(options);
    this.#window = new ByteBudget(this.limit.keys);
  }

  get queued(): number {
    return this.#waiters.size;
  }

  get running(): number {
    return this.#running;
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

  /** Whether the queue is `allowance` times as long as the limit, and this user has its share of it. */
  isFullFor(user: Tenant, allowance: number): boolean {
    const max = this.limit.keys * (1 + allowance);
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
    this.#window.leave(keys, user);
  }

  update(isSaturated: boolean, now: Instant): void {
    this.limit.update({ isSaturated, hasQueued: this.#hasQueued, peak: this.#peak }, now);
    this.#peak = this.#running;
    this.#hasQueued = this.queued > 0;
    this.#window.resize(this.limit.keys);
  }

  #addRunning(keys: number): void {
    this.#running += keys;
    this.#peak = Math.max(this.#peak, this.#running);
  }
}
