import { assert } from "../../core/assert.ts";
import { TurnoverMap } from "../../core/limits/turnover-map.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";

/**
 * A write holds its lock for two round trips to the replicas and two fsyncs. A holder that takes longer than this is
 * stuck, even on a slow disk.
 */
const HOLD_MS_MAX = 2_000;

interface LockTimeouts {
  /**
   * Halfway through the write's remaining time. If that is 500 ms away, the waiter gives up once any one holder has
   * had the lock for 500 ms, so that the coordinator still has time to try another replica.
   */
  readonly halfAt: Instant;
  /** The end of the full timeout. The wait ends then, even if the queue advances. */
  readonly until: Instant;
}

interface Lock {
  /** When the current holder acquired the lock. */
  begunAt: Instant;
  /** How often it has been released. */
  releases: number;
  /** In order of arrival; undefined until there is a waiter. */
  waiting: Set<() => void> | undefined;
}

/** Per-key FIFO locks. The caller must limit the waiters. */
export class KeyLocks {
  readonly #clock: Clock;
  readonly #locks = new TurnoverMap<string, Lock>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Acquires the key's lock. The caller stays in a long queue as long as it advances, because leaving would only put
   * the operation at the end of another replica's queue.
   *
   * @returns the release function, to be called exactly once; undefined if the wait times out or the holder is stuck
   */
  take(id: string, timeouts: LockTimeouts): (() => void) | Promise<(() => void) | undefined> {
    const lock = this.#locks.get(id);
    if (lock !== undefined) return this.#wait(id, lock, timeouts);
    const first = { begunAt: this.#clock.now(), releases: 0, waiting: undefined };
    this.#locks.set(id, first);
    return () => this.#release(id, first, 0);
  }

  #wait(
    id: string,
    lock: Lock,
    { halfAt, until }: LockTimeouts,
  ): Promise<(() => void) | undefined> {
    const holdMsMax = Math.min(halfAt - this.#clock.now(), HOLD_MS_MAX);
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const leave = (unlock: (() => void) | undefined): void => {
        timer?.cancel();
        lock.waiting?.delete(acquire);
        resolve(unlock);
      };
      const acquire = (): void => {
        lock.begunAt = this.#clock.now();
        const { releases } = lock;
        leave(() => this.#release(id, lock, releases));
      };
      const checkTimeout = (): void => {
        const leftMs = Math.min(until, lock.begunAt + holdMsMax) - this.#clock.now();
        if (leftMs <= 0) leave(undefined);
        else timer = this.#clock.after(leftMs, checkTimeout);
      };
      (lock.waiting ??= new Set()).add(acquire);
      checkTimeout();
    });
  }

  #release(id: string, lock: Lock, releasesBefore: number): void {
    // A second release would let two writes of the key run at once.
    assert(lock.releases === releasesBefore, "only a held lock is released");
    lock.releases += 1;
    const next = lock.waiting?.values().next().value;
    if (next === undefined) this.#locks.delete(id);
    else next();
  }
}
