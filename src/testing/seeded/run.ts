import { AsyncLocalStorage } from "node:async_hooks";
import type { Instant, Timer } from "../../ports/clock.ts";
import { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import { VirtualTime, type TimeLine } from "../../simulation/adapters/virtual-clock.ts";
import { Turns } from "./turns.ts";

const OUTSIDE_ADVICE =
  "Do it before or after simulate. A timer function that was copied into a variable before the run is real too.";

/**
 * Each instant is a whole number of ticks, so that arithmetic on instants is exact. Otherwise `start + 1000 - start` could
 * be less than 1000, and code that waits for the rest would loop for ever, because the clock stands still meanwhile.
 */
const TICKS_PER_MS = 1_024;

const runs = new AsyncLocalStorage<Run>();

/** The run that has started the calling code. Other code in the process, such as the test runner, has none. */
export function currentRun(): Run | undefined {
  return runs.getStore();
}

/** The time and randomness of one simulation, and the loop that drives it. */
export class Run implements TimeLine {
  /** All that can wake the application, each with the earliest time: timers, connections, and the waits of the cluster. */
  readonly wakers = new Map<object, Instant>();
  /** The time for which all machines have been paused. It costs nothing, and so does not count towards the limit. */
  pausedMs = 0;
  /** Called after each event. */
  readonly watchers = new Set<() => void>();
  readonly #turns = new Turns();
  readonly #time = new VirtualTime({
    drain: this.#turns.drain,
    onQuiescent: () => {
      for (const watcher of this.watchers) watcher();
    },
  });
  readonly #rng: SeededRng;
  readonly #streams = new Map<string, SeededRng>();
  #failure: { readonly error: unknown } | undefined;
  #isOver = false;

  constructor(seed: number | string) {
    this.#rng = new SeededRng(seed);
  }

  now(): Instant {
    return this.#time.now();
  }

  wallMs(): number {
    return this.#time.wallMs();
  }

  after(delayMs: number, action: () => void): Timer {
    this.#checkCaller();
    return this.#time.after(Math.ceil(delayMs * TICKS_PER_MS) / TICKS_PER_MS, action);
  }

  /** Like `after`, for an action that the application waits for. */
  wakeAfter(delayMs: number, action: () => void): Timer {
    const event = this.after(delayMs, () => {
      this.wakers.delete(event);
      action();
    });
    this.wakers.set(event, this.now() + delayMs);
    return {
      cancel: () => {
        this.wakers.delete(event);
        event.cancel();
      },
    };
  }

  /** Each label has its own stream, so that removing one step of a test changes little else, and shrinking works. */
  rng(label: string): SeededRng {
    return this.#streams.getOrInsertComputed(label, () => this.#rng.fork(label));
  }

  /** Ends the run before its next event. The first failure counts. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /** Runs events until `main` settles. Then it drops the remaining ones, so that nothing of the run continues. */
  drive<T>(
    main: () => Promise<T>,
    { timeLimitMs, onEnd }: { readonly timeLimitMs: number; readonly onEnd: () => void },
  ): Promise<T> {
    return runs.run(this, async () => {
      let result: { readonly value: T } | undefined;
      const begin = async (): Promise<void> => {
        const value = await main().finally(() => this.#checkCaller());
        result = { value };
      };
      // Not through `after`, whose callers must be within the run.
      this.#time.after(0, () => void begin().catch((error: unknown) => this.fail(error)));
      const isDone = (): boolean => {
        if (result === undefined && this.wakers.size === 0 && this.now() > 0) this.fail(stuck());
        if (this.now() - this.pausedMs > timeLimitMs) this.fail(tooLong(timeLimitMs));
        return result !== undefined || this.#failure !== undefined;
      };
      await this.#time
        .runUntil(isDone, { withinMs: Infinity })
        .catch((error: unknown) => this.fail(error));
      const failure = this.#failure;
      this.#isOver = true;
      onEnd();
      await this.#turns.drain();
      if (failure !== undefined || result === undefined) throw failure?.error;
      return result.value;
    });
  }

  #checkCaller(): void {
    if (this.#isOver) {
      const advice = "Create each client within the run that uses it.";
      if (currentRun() !== this)
        currentRun()?.fail(
          new Error(`the run used a client or timer of an earlier run. ${advice}`),
        );
    } else if (this.#turns.isBetween)
      this.fail(
        new Error(
          `something outside the simulation, such as real I/O, continued the run, so no seed can replay it. ${OUTSIDE_ADVICE}`,
        ),
      );
  }
}

function stuck(): Error {
  return new Error(
    `the run can never end: it waits for a promise that no timer, client or call of the cluster can settle. That is a deadlock, or it waits for something outside the simulation, such as real I/O. ${OUTSIDE_ADVICE}`,
  );
}

function tooLong(timeLimitMs: number): Error {
  return new Error(
    `the run has not ended after ${timeLimitMs} ms of virtual time. It may wait for something that never happens, such as a lock or a change, or retry for ever. If it needs more time, raise the option timeLimitMs.`,
  );
}
