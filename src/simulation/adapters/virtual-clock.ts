import { assert } from "../../core/assert.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import { EventHeap } from "./event-heap.ts";

/** The default wall clock time at instant 0. Any fixed value will do. */
const WALL_MS = 1_700_000_000_000;
/** A run that exceeds this much virtual time is assumed to hang. */
const RUN_MS_MAX = 3_600_000;

export interface VirtualTimeOptions {
  /**
   * Resolves when every promise callback that can run without a further event has run. A macrotask
   * does that (`setImmediate`), a number of awaits does not.
   */
  readonly drain: () => Promise<void>;
  /** Called after each event, once all its effects have settled. */
  readonly onQuiescent?: (() => void) | undefined;
  readonly wallMs?: number;
}

/**
 * The one time line of a simulated world: a heap of events ordered by (instant, sequence). One event
 * is taken and run, everything that it set in motion settles, then comes the next, so a run is a
 * function of its inputs alone. Between two events the world is quiescent: whatever is to happen *to*
 * it (a crash, a cut, a jump of a clock) is an event as well, or is done between two steps.
 */
export class VirtualTime {
  readonly #drain: () => Promise<void>;
  readonly #wallMs: number;
  readonly #onQuiescent: (() => void) | undefined;
  readonly #events = new EventHeap();
  #now: Instant = 0;
  #stepping = false;

  constructor({ drain, onQuiescent, wallMs = WALL_MS }: VirtualTimeOptions) {
    this.#onQuiescent = onQuiescent;
    this.#drain = drain;
    this.#wallMs = wallMs;
  }

  now(): Instant {
    return this.#now;
  }

  /** What a correct wall clock shows. */
  wallMs(): number {
    return Math.floor(this.#wallMs + this.#now);
  }

  /** A process's view of this time line; a restarted process gets a new one. */
  clock(opts: { wallOffsetMs?: number } = {}): VirtualClock {
    return new VirtualClock(this, opts);
  }

  /** Schedules an event outside any process, such as a fault. A process schedules its events through its clock. */
  after(delayMs: number, action: () => void): Timer {
    assert(!Number.isNaN(delayMs), "a delay is a number");
    return this.#events.add(this.#now + Math.max(0, delayMs), action);
  }

  /** Runs the next event and lets its effects settle. @returns false when there is none. */
  async step(): Promise<boolean> {
    if (this.#events.nextAt === undefined) return false;
    let left = 1;
    await this.#runWhile(() => left-- > 0);
    return true;
  }

  /** Runs all events of the next `ms` milliseconds, including those that they schedule. */
  async advance(ms: number): Promise<void> {
    const until = this.#now + ms;
    await this.#drain();
    this.#onQuiescent?.();
    await this.#runWhile((nextAt) => nextAt !== undefined && nextAt <= until);
    this.#now = until;
  }

  /**
   * Runs events until `condition` holds.
   * @throws if no events are left, or on timeout.
   */
  async runUntil(condition: () => boolean, { withinMs = RUN_MS_MAX } = {}): Promise<void> {
    const until = this.#now + withinMs;
    await this.#drain();
    this.#onQuiescent?.();
    await this.#runWhile((nextAt) => {
      if (condition()) return false;
      if (nextAt === undefined) {
        throw new Error(`nothing is left to happen at ${this.#now} ms and the condition is false`);
      }
      if (nextAt > until) throw new Error(`the condition is false after ${withinMs} ms`);
      return true;
    });
  }

  /** Runs events until the promise settles, and returns its value or throws its error. */
  async settled<T>(promise: Promise<T>, opts: { withinMs?: number } = {}): Promise<T> {
    let settled = false;
    const note = (): void => {
      settled = true;
    };
    promise.then(note, note);
    await this.runUntil(() => settled, opts);
    return promise;
  }

  /** One loop with one `await` for each event: a simulated run has 50,000 of them. */
  async #runWhile(goesOn: (nextAt: Instant | undefined) => boolean): Promise<void> {
    for (let at = this.#events.nextAt; goesOn(at); at = this.#events.nextAt) {
      assert(!this.#stepping, "one caller at a time drives the time line");
      this.#now = at ?? this.#now;
      this.#stepping = true;
      try {
        this.#events.take()?.();
        await this.#drain();
        this.#onQuiescent?.();
      } finally {
        this.#stepping = false;
      }
    }
  }
}

export type TimeLine = Pick<VirtualTime, "after" | "now" | "wallMs">;

/**
 * The clocks of one process on a shared timeline. Tests can skew its wall clock with `wallOffsetMs`. Stopping the clock
 * simulates the death of the process: none of its timers fires afterwards.
 */
export class VirtualClock implements Clock {
  /** Set it to make the wall clock jump. */
  wallOffsetMs: number;
  readonly #time: TimeLine;
  #state: "running" | "paused" | "stopped" = "running";
  /** The actions that became due during a pause, in order. */
  #held: (() => void)[] = [];

  constructor(time: TimeLine, { wallOffsetMs = 0 }: { wallOffsetMs?: number } = {}) {
    this.#time = time;
    this.wallOffsetMs = wallOffsetMs;
  }

  now(): Instant {
    return this.#time.now();
  }

  wallMs(): number {
    return Math.floor(this.#time.wallMs() + this.wallOffsetMs);
  }

  after(delayMs: number, action: () => void): Timer {
    let cancelled = false;
    const timer = this.#time.after(delayMs, () =>
      this.#run(() => {
        if (!cancelled) action();
      }),
    );
    return {
      cancel() {
        cancelled = true;
        timer.cancel();
      },
    };
  }

  /** Runs the action after all events that are already scheduled for this instant. */
  soon(action: () => void): void {
    this.#time.after(0, () => this.#run(action));
  }

  /** Like SIGSTOP: time passes, but the process does not run. */
  pause(): void {
    if (this.#state === "running") this.#state = "paused";
  }

  /** Runs the actions that became due during the pause, in order, each as its own event. */
  resume(): void {
    if (this.#state !== "paused") return;
    this.#state = "running";
    const held = this.#held;
    this.#held = [];
    for (const action of held) this.soon(action);
  }

  /** Like SIGKILL, between two events: no action of this process runs again. */
  stop(): void {
    this.#state = "stopped";
    this.#held = [];
  }

  #run(action: () => void): void {
    if (this.#state === "running") action();
    else if (this.#state === "paused") this.#held.push(action);
  }
}
