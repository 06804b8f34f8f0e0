import { SignalGroups } from "../shared-signal.ts";
import { Fifo } from "./fifo.ts";

/** A cohort is about one batch. Its calls time out together, so they must have been made at nearly the same time. */
const COHORT = { callsMax: 128, msMax: 10 };

/** Consecutive calls with the same timeout and signal. They share one promise, and cost the backlog nothing each. */
class Cohort {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** No call of the cohort was made later. */
  readonly since: number;
  /** How many calls had arrived at the queue before its first. */
  readonly position: number;
  resolve!: () => void;
  readonly turn: Promise<void> = new Promise((resolve) => (this.resolve = resolve));
  size = 0;
  isReleased = false;
  /** Its calls have started. */
  isOver = false;

  constructor(timeoutMs: number, signal: AbortSignal | undefined, now: number, position: number) {
    this.timeoutMs = timeoutMs;
    this.signal = signal;
    this.since = now + COHORT.msMax;
    this.position = position;
  }
}

export type Turn = Pick<Cohort, "turn" | "since">;

/**
 * The far end of a long queue, whose calls are only their arguments. A call that is ready to be sent takes several times
 * the memory, and collecting that garbage would leave a client under overload no time to send anything.
 */
export class Backlog {
  /** The number of calls that have not been released. */
  size = 0;
  readonly #cohorts = new Fifo<Cohort>();
  readonly #bySignal = new SignalGroups<Cohort>((cohort) => this.release(cohort));
  readonly #onStarted: () => void;
  #last: Cohort | undefined;

  constructor(onStarted: () => void) {
    this.#onStarted = onStarted;
  }

  get first(): Cohort | undefined {
    return this.#cohorts.firstWaiting();
  }

  get cohorts(): readonly Cohort[] {
    return [...this.#cohorts].filter(({ isOver }) => !isOver);
  }

  add(timeoutMs: number, signal: AbortSignal | undefined, now: number, position: number): Cohort {
    let cohort = this.#last;
    const isOpen =
      cohort?.isReleased === false && cohort.size < COHORT.callsMax && now <= cohort.since;
    if (!isOpen || cohort?.timeoutMs !== timeoutMs || cohort.signal !== signal) {
      cohort = new Cohort(timeoutMs, signal, now, position);
      this.#cohorts.push(cohort);
      if (signal !== undefined) this.#bySignal.add(signal, cohort);
    }
    this.#last = cohort;
    cohort.size += 1;
    this.size += 1;
    return cohort;
  }

  /** Starts the cohort's calls, also after an abort or a timeout: they then fail as any other call does. */
  release(cohort: Cohort): void {
    if (cohort.isReleased) return;
    cohort.isReleased = true;
    if (cohort.signal !== undefined) this.#bySignal.delete(cohort.signal, cohort);
    this.size -= cohort.size;
    cohort.resolve();
    // This runs after the calls' own reactions.
    void cohort.turn.then(() => {
      cohort.isOver = true;
      this.#onStarted();
    });
  }
}
