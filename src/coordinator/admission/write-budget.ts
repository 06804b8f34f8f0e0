import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import { AdmissionQueue, type AdmissionQueueModules, type Waits } from "./admission-queue.ts";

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
  readonly requestTimeoutMaxMs: number;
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

  constructor(options: WriteBudgetOptions, modules: AdmissionQueueModules) {
    this.#options = options;
    this.#clock = modules.clock;
    const about = { bound: "writeRoomBytesMax", what: "large values" };
    this.#queue = new AdmissionQueue({ ...options, ...about }, this.#budget, modules);
  }

  /**
   * Calls `write` with the remainder of the client's timeout, as soon as the budget has capacity for its bytes.
   *
   * @throws KvError `overloaded` if the queue is full or the wait times out
   */
  run<T>(waits: Waits, write: (timeoutMs: number | undefined) => Promise<T>): Promise<T> {
    if (waits.size <= SMALL_BYTES_MAX) return write(waits.timeoutMs);
    return this.#queue.run(waits, async (leftMs) => {
      const begunAt = this.#clock.now();
      let isDone = false;
      try {
        const written = await write(leftMs);
        isDone = true;
        return written;
      } finally {
        this.#adapt(waits.size, { begunAt, isDone });
      }
    });
  }

  #adapt(
    bytes: number,
    { begunAt, isDone }: { readonly begunAt: Instant; readonly isDone: boolean },
  ): void {
    const now = this.#clock.now();
    const { bytesMax } = this.#budget;
    if (now - begunAt <= SLOW_SHARE * this.#options.requestTimeoutMs) {
      // A fast failure says nothing about disk throughput.
      if (!isDone) return;
      // Slow start: until the first slow write, the budget doubles with each round of writes. After that it grows by
      // one write per round.
      const isFirstRise = this.#shrunkAt === Number.NEGATIVE_INFINITY;
      const more = isFirstRise ? bytes : bytes * Math.min(1, bytes / bytesMax);
      this.#budget.resize(Math.min(BUDGET_BYTES_MAX, bytesMax + more));
    } else if (begunAt >= this.#shrunkAt) {
      this.#shrunkAt = now;
      this.#budget.resize(Math.max(BUDGET_BYTES_MIN, bytesMax / 2));
    }
  }
}
