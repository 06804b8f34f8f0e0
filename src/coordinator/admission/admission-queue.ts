import { KvError, type Outcome } from "../../core/errors.ts";
import type { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import { OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";
import { TenantShares, type Tenant } from "../../core/limits/tenant-shares.ts";

/** Limit on queued requests, each of which stays in memory. */
const WAITING_MAX = 4_096;

interface AdmissionQueueOptions {
  /** The limit's label in metrics. */
  readonly bound: string;
  /** What is queued here, as a plural noun for error messages. */
  readonly what: string;
  /** The longest wait in the queue, even for a client that sets no timeout. */
  readonly requestTimeoutMaxMs: number;
}

/** A request for a part of the budget. */
export interface Claim {
  /** How much of the budget the work needs. */
  readonly size: number;
  /** The client's timeout; undefined if it set none. */
  readonly timeoutMs: number | undefined;
  /** The outcome to report if this attempt is rejected: `unknown` if an earlier one may have been applied. */
  readonly refused: Outcome;
  /** Whose share of the budget and of the queue the work counts against. */
  readonly user?: Tenant;
  /** Counts the operations of a rejected claim as failed. */
  readonly onRejected?: (error: KvError) => void;
}

/**
 * An admission queue that starts work as soon as the budget has capacity for it. It is fair between users.
 *
 * A timeout set by the client includes the time in the queue. The node's default timeout starts with the work, because
 * a client that sets none prefers waiting to failing.
 */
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

  /** Calls `work` with the remainder of the client's timeout, between {@link acquire} and {@link release}. */
  async run<T>(claim: Claim, work: (timeoutMs: number | undefined) => Promise<T>): Promise<T> {
    const queued = this.acquire(claim);
    const leftMs = queued === undefined ? claim.timeoutMs : await queued;
    try {
      return await work(leftMs);
    } finally {
      this.release(claim);
    }
  }

  /**
   * @returns undefined if the claim is granted at once. Otherwise a promise of what is left of the client's timeout
   * after the wait: at least 1 ms, or undefined if it set none.
   * @throws KvError `overloaded` if the queue is full or the wait times out
   */
  acquire(claim: Claim): Promise<number | undefined> | undefined {
    return this.#budget.enter(claim.size, claim.user) ? undefined : this.#waitForCapacity(claim);
  }

  release({ size, user }: Claim): void {
    this.#budget.leave(size, user);
  }

  #waitForCapacity(claim: Claim): Promise<number | undefined> {
    const { size, timeoutMs, user } = claim;
    const { clock } = this.#modules;
    const { requestTimeoutMaxMs, what } = this.#options;
    const queuedAt = clock.now();
    return new Promise((resolve, reject) => {
      if (!this.#waiting.admits(user, 1, WAITING_MAX)) {
        reject(
          this.#refusal(
            claim,
            `too many ${what} are queued on this node (limit ${WAITING_MAX}); retry later`,
          ),
        );
        return;
      }
      this.#waiting.add(user, 1);
      const waitMsMax = Math.min(timeoutMs ?? requestTimeoutMaxMs, requestTimeoutMaxMs);
      const timer = clock.after(waitMsMax, () => {
        this.#waiting.add(user, -1);
        cancelWait();
        reject(
          this.#refusal(
            claim,
            `timed out in the admission queue behind other ${what} on this node; retry later`,
          ),
        );
      });
      const onAdmit = (): void => {
        this.#waiting.add(user, -1);
        timer.cancel();
        const waitedMs = clock.now() - queuedAt;
        resolve(timeoutMs === undefined ? undefined : Math.max(1, timeoutMs - waitedMs));
      };
      const cancelWait = this.#budget.wait(size, onAdmit, user);
    });
  }

  #refusal({ refused: outcome, onRejected }: Claim, detail: string): KvError {
    this.#modules.telemetry.metrics.refused.with(this.#options.bound).add();
    const retryAfterMs = OVERLOAD_RETRY_AFTER_MS;
    const error = new KvError("overloaded", detail, { outcome, retryAfterMs });
    onRejected?.(error);
    return error;
  }
}
