import { KvError } from "../../core/errors.ts";
import type { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import { waitInQueue, type Instant } from "../../ports/clock.ts";
import { OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";
import { TenantShares, type Tenant } from "../../core/limits/tenant-shares.ts";

/** Limit on queued requests, each of which stays in memory. */
const WAITING_MAX = 4_096;

interface AdmissionQueueOptions {
  /** The limit's label in metrics. */
  readonly bound: string;
  /** What is queued here, as a plural noun for error messages. */
  readonly what: string;
}

/** A request for a part of the budget. */
export interface Claim {
  /** How much of the budget the work needs. */
  readonly size: number;
  /** When the request stops waiting. All of its claims have the same. */
  readonly until: Instant;
  /** Whose share of the budget and of the queue the work counts against. */
  readonly user?: Tenant;
  /** Counts the operations of a rejected claim as failed. */
  readonly onRejected?: ((error: KvError) => void) | undefined;
}

/** An admission queue that grants a claim as soon as the budget has capacity for it. It is fair between users. */
export class AdmissionQueue {
  readonly #options: AdmissionQueueOptions;
  readonly #modules: BaseModules;
  readonly #budget: ByteBudget;
  /** Counts each user's queued requests, so that one user cannot keep others out. `#budget` has the queue itself. */
  readonly #waiting = new TenantShares();

  constructor(options: AdmissionQueueOptions, budget: ByteBudget, modules: BaseModules) {
    this.#options = options;
    this.#budget = budget;
    this.#modules = modules;
  }

  /** @returns a promise only if it must wait @throws KvError `overloaded` if the queue is full or the wait times out */
  acquire(claim: Claim): Disposable | Promise<Disposable> {
    const { size, user } = claim;
    const held = { [Symbol.dispose]: () => this.#budget.leave(size, user) };
    return this.#budget.enter(size, user) ? held : this.#waitForCapacity(claim).then(() => held);
  }

  async #waitForCapacity(claim: Claim): Promise<void> {
    const { size, until, user } = claim;
    const { what } = this.#options;
    if (!this.#waiting.admits(user, 1, WAITING_MAX))
      throw this.#refusal(
        claim,
        `too many ${what} are queued on this node (limit ${WAITING_MAX}); retry later`,
      );
    const queued = this.#modules.telemetry.metrics.queuedRequests.with();
    this.#waiting.add(user, 1);
    queued.add(1);
    const isAdmitted = await waitInQueue(this.#modules.clock, until, (onEnd) =>
      this.#budget.wait(size, () => onEnd(true), user),
    );
    this.#waiting.add(user, -1);
    queued.add(-1);
    if (!isAdmitted)
      throw this.#refusal(
        claim,
        `timed out in the admission queue behind other ${what} on this node; retry later`,
      );
  }

  #refusal({ onRejected }: Claim, detail: string): KvError {
    this.#modules.telemetry.metrics.refused.with(this.#options.bound).add();
    const error = new KvError("overloaded", detail, { retryAfterMs: OVERLOAD_RETRY_AFTER_MS });
    onRejected?.(error);
    return error;
  }
}
