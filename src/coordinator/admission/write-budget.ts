import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import { AdmissionQueue, type Claim } from "./admission-queue.ts";

const MiB = 1024 * 1024;
/** Writes up to this size bypass the budget; only `operationsMax` limits them. */
const SMALL_BYTES_MAX = 16 * 1024;
/**
 * Half the default size of a peer's send queue, so that a replica can lag by one full budget without overflowing it.
 */
const BUDGET_BYTES_MAX = 16 * MiB;
const BUDGET_BYTES_MIN = MiB;
const BUDGET_BYTES_INITIAL = 2 * MiB;
/** A large write that takes more than this fraction of the default timeout shrinks the budget. */
const SLOW_SHARE = 0.25;

interface WriteBudgetOptions {
  readonly requestTimeoutMs: number;
}

interface WriteReservation extends Disposable {
  /** For the writer to set. The budget grows only after a success. */
  hasSucceeded: boolean;
}

/**
 * Limits the bytes of large values being written concurrently, so that each write finishes well before its deadline;
 * the rest are queued. The right limit depends on the disks and the load, so it adapts like TCP's congestion window: it
 * grows after each fast write and halves after a slow one.
 */
export class WriteBudget {
  readonly #options: WriteBudgetOptions;
  readonly #clock: Clock;
  readonly #budget = new ByteBudget(BUDGET_BYTES_INITIAL);
  readonly #queue: AdmissionQueue;
  /** When the budget was last halved. Slow writes that started earlier do not halve it again. */
  #shrunkAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(options: WriteBudgetOptions, modules: BaseModules) {
    this.#options = options;
    this.#clock = modules.clock;
    // `bound` is the limit's label in metrics, and `what` appears in error messages.
    const about = { bound: "writeRoomBytesMax", what: "large values" };
    this.#queue = new AdmissionQueue(about, this.#budget, modules);
  }

  appliesTo(bytes: number): boolean {
    return bytes > SMALL_BYTES_MAX;
  }

  /** @throws KvError `overloaded` if the queue is full or the wait times out */
  async acquire(claim: Claim): Promise<WriteReservation> {
    const bytes = await this.#queue.acquire(claim);
    const begunAt = this.#clock.now();
    const reservation = {
      hasSucceeded: false,
      [Symbol.dispose]: (): void => {
        this.#adapt(claim.size, { begunAt, hasSucceeded: reservation.hasSucceeded });
        bytes[Symbol.dispose]();
      },
    };
    return reservation;
  }

  /** Halves the budget after a slow write, and grows it after a fast one. */
  #adapt(
    bytes: number,
    { begunAt, hasSucceeded }: { readonly begunAt: Instant; readonly hasSucceeded: boolean },
  ): void {
    const now = this.#clock.now();
    const { bytesMax } = this.#budget;
    const isSlow = now - begunAt > SLOW_SHARE * this.#options.requestTimeoutMs;
    if (isSlow) {
      if (begunAt < this.#shrunkAt) return;
      this.#shrunkAt = now;
      this.#budget.resize(Math.max(BUDGET_BYTES_MIN, bytesMax / 2));
      return;
    }
    // A fast failure says nothing about disk throughput.
    if (!hasSucceeded) return;
    // A round is one full budget of writes. Slow start: until the first slow write, the budget doubles with each round.
    // After that it grows by the size of one write per round.
    const isSlowStart = this.#shrunkAt === Number.NEGATIVE_INFINITY;
    const more = isSlowStart ? bytes : bytes * Math.min(1, bytes / bytesMax);
    this.#budget.resize(Math.min(BUDGET_BYTES_MAX, bytesMax + more));
  }
}
