import { KvError } from "../../core/errors.ts";
import type { Outcome } from "../../core/errors.ts";
import type { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";

/** How many may wait: each holds its request in memory. */
const WAITING_MAX = 4_096;

interface TurnsOptions {
  /** The bound's name in metrics. */
  readonly bound: string;
  /** What waits here, as the error message calls it. */
  readonly what: string;
  readonly requestTimeoutMaxMs: number;
}

export interface AdmissionQueueModules {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
}

export interface Waits {
  /** How much of the room it needs. */
  readonly size: number;
  /** As the client asked for it. */
  readonly timeoutMs: number | undefined;
  /** The outcome when this attempt did nothing. */
  readonly refused: Outcome;
}

/**
 * Lets work of one kind begin as soon as there is room for it, first come, first served.
 *
 * A timeout that the client has set includes the wait. The node's own begins with the work: whoever sets none wants it
 * done.
 */
export class AdmissionQueue {
  readonly #options: TurnsOptions;
  readonly #modules: AdmissionQueueModules;
  readonly #room: ByteBudget;

  constructor(options: TurnsOptions, room: ByteBudget, modules: AdmissionQueueModules) {
    this.#options = options;
    this.#room = room;
    this.#modules = modules;
  }

  /**
   * Calls `work` with what is left of the client's timeout.
   *
   * @throws KvError `overloaded`: the turn did not come in time
   */
  async run<T>(waits: Waits, work: (timeoutMs: number | undefined) => Promise<T>): Promise<T> {
    const { size, timeoutMs } = waits;
    let leftMs = timeoutMs;
    if (!this.#room.enter(size)) {
      const waitedMs = await this.#turn(waits);
      if (timeoutMs !== undefined) leftMs = Math.max(1, timeoutMs - waitedMs);
    }
    try {
      return await work(leftMs);
    } finally {
      this.#room.leave(size);
    }
  }

  #turn({ size, timeoutMs, refused }: Waits): Promise<number> {
    const { clock } = this.#modules;
    const { requestTimeoutMaxMs, what } = this.#options;
    const cameAt = clock.now();
    return new Promise((resolve, reject) => {
      if (this.#room.waiting >= WAITING_MAX) {
        reject(
          this.#refusal(
            refused,
            `too many ${what} are queued on this node (limit ${WAITING_MAX}); retry later`,
          ),
        );
        return;
      }
      const patienceMs = Math.min(timeoutMs ?? requestTimeoutMaxMs, requestTimeoutMaxMs);
      const timer = clock.after(patienceMs, () => {
        giveUp();
        reject(
          this.#refusal(
            refused,
            `timed out in the admission queue behind other ${what} on this node; retry later`,
          ),
        );
      });
      const giveUp = this.#room.wait(size, () => {
        timer.cancel();
        resolve(clock.now() - cameAt);
      });
    });
  }

  #refusal(outcome: Outcome, detail: string): KvError {
    this.#modules.telemetry.metrics.refused.with(this.#options.bound).add();
    return new KvError("overloaded", detail, { outcome, retryAfterMs: OVERLOAD_RETRY_AFTER_MS });
  }
}
