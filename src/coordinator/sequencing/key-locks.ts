import { latin1Text } from "../../core/encoding/bytes.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";

/** A lock is held for two rounds and two fsyncs. A holder that takes longer than this is stuck, even on a slow disk. */
const TURN_MS_MAX = 2_000;

interface Patience {
  /** Give up if any single holder keeps the lock longer than the time from the start of the wait to this instant. */
  readonly halfAt: Instant;
  readonly until: Instant;
}

interface Turns {
  /** When the current holder acquired the lock. */
  begunAt: Instant;
  /** In order of arrival. */
  readonly waiting: Set<() => void>;
}

/** Per-key FIFO locks. The caller must limit the number of waiters. */
export class KeyLocks {
  readonly #clock: Clock;
  readonly #turns = new Map<string, Turns>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Acquires the key's lock. The caller stays in a long queue as long as it advances, because leaving would only put
   * the operation at the end of another replica's queue.
   *
   * @returns the release function, to be called exactly once; undefined if the wait times out or the holder is stuck
   */
  take(key: RecordKey, patience: Patience): (() => void) | Promise<(() => void) | undefined> {
    const id = latin1Text(key);
    const turns = this.#turns.get(id);
    if (turns !== undefined) return this.#wait(id, turns, patience);
    const first = { begunAt: this.#clock.now(), waiting: new Set<() => void>() };
    this.#turns.set(id, first);
    return () => this.#end(id, first);
  }

  #wait(id: string, turns: Turns, { halfAt, until }: Patience): Promise<(() => void) | undefined> {
    const turnMsMax = Math.min(halfAt - this.#clock.now(), TURN_MS_MAX);
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const leave = (endTurn: (() => void) | undefined): void => {
        timer?.cancel();
        turns.waiting.delete(next);
        resolve(endTurn);
      };
      const next = (): void => {
        turns.begunAt = this.#clock.now();
        leave(() => this.#end(id, turns));
      };
      const look = (): void => {
        const leftMs = Math.min(until, turns.begunAt + turnMsMax) - this.#clock.now();
        if (leftMs <= 0) leave(undefined);
        else timer = this.#clock.after(leftMs, look);
      };
      turns.waiting.add(next);
      look();
    });
  }

  #end(id: string, { waiting }: Turns): void {
    const [next] = waiting;
    if (next === undefined) this.#turns.delete(id);
    else next();
  }
}
