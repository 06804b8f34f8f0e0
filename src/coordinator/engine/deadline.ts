import type { NodeId } from "../../core/ids.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import { spanNameOf, type Span } from "../../ports/tracing.ts";

export interface LoggedPhase {
  readonly phase: string;
  readonly ms: number;
  /** How the phase ended, such as `deadline`. */
  readonly end?: string | undefined;
  /** Each replica's response time in milliseconds, or the reason for its failure. */
  readonly replicas?: Readonly<Record<string, number | string>>;
  /** Set if the recipient ran rounds of its own, with these replicas. Its response time includes theirs. */
  readonly waitsFor?: readonly NodeId[] | undefined;
}

interface PhaseSource {
  readonly end?: string | undefined;
  /** The same for the rounds that have shared their messages. */
  readonly fanOutId?: symbol | undefined;
  /** Called only if the operation is logged, which is rare. */
  toLog(): LoggedPhase;
}

/** The keys of a batch share a deadline, and each may need rounds of its own. */
const PHASES_MAX = 64;
/** Timer resolution. */
export const TIMER_GRAIN_MS = 1;

/**
 * The deadline of an operation: absolute, and passed down to every step. It also records the operation's phases for the
 * log, and carries its span.
 *
 * Its instants are ordered: `begunAt`, `at` (when it passes), `endsAt`, `countsUntil`. Usually `at` equals `endsAt`.
 *
 * The `Engine` times the rounds. A deadline sets a timer of its own only for another kind of wait; until then, `passed`
 * reads the clock.
 */
export class Deadline {
  readonly begunAt: Instant;
  /** The end of the operation's full timeout. After {@link halve}, the effective deadline is earlier. */
  readonly endsAt: Instant;
  /**
   * A quorum that is met before this instant still counts. It may be after `endsAt`: a stalled process reads responses
   * late that arrived in time, and the real result is more useful than a timeout.
   */
  readonly countsUntil: Instant;
  /** The span of the operation, if it is traced. */
  readonly span: Span | undefined;
  /** The same object for the operations of one batch, whose client waits for all of them. undefined for others. */
  batch: object | undefined;
  /** Of the operation on this node that this is a part of. Its log line shows these rounds too. */
  parent: Deadline | undefined;
  readonly #clock: Clock;
  #at: Instant;
  #phases: PhaseSource[] | undefined;
  #timer: Timer | undefined;
  #isCancelled = false;
  #hasPassed = false;
  #subscribers: Set<() => void> | undefined;

  /** @param timeoutMsMax the time until {@link countsUntil} */
  constructor(clock: Clock, timeoutMs: number, timeoutMsMax = timeoutMs, span?: Span) {
    this.span = span;
    this.#clock = clock;
    const now = clock.now();
    this.begunAt = now;
    this.endsAt = now + timeoutMs;
    this.countsUntil = now + timeoutMsMax;
    this.#at = this.endsAt;
  }

  /** When the deadline passes: `endsAt`, or earlier between {@link halve} and {@link restoreFullTimeout}. */
  get at(): Instant {
    return this.#at;
  }

  /** Like `at`, but never in the future once the deadline has passed. */
  get dueAt(): Instant {
    return this.#hasPassed ? this.begunAt : this.#at;
  }

  /**
   * Makes the deadline pass after half of the time that is left, unless {@link restoreFullTimeout} is called before. A
   * sequencer does this while it has not written yet: if it is stuck, the coordinator has the other half to try another
   * replica.
   */
  halve(): void {
    const now = this.#clock.now();
    this.#checkClock(now);
    const leftMs = (this.endsAt - now) / 2;
    this.#at = this.endsAt - leftMs;
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = this.#passAfter(leftMs);
  }

  /**
   * Undoes {@link halve}, but a deadline that has passed stays passed. The timer is only reset when it fires,
   * since most operations end before that.
   */
  restoreFullTimeout(): void {
    if (this.#timer === undefined) this.#checkClock(this.#clock.now());
    this.#at = this.endsAt;
  }

  /** A round may time out slightly before `at`. The operation must then not go on as if it had time left. */
  expire(): void {
    this.#hasPassed = true;
  }

  get passed(): boolean {
    if (this.#timer === undefined) this.#checkClock(this.#clock.now());
    return this.#hasPassed;
  }

  /** Calls the action when the deadline passes. @returns the function that unsubscribes */
  subscribe(action: () => void): () => void {
    this.#setTimer();
    const subscribers = (this.#subscribers ??= new Set()).add(action);
    return () => subscribers.delete(action);
  }

  /** Of the rounds that a batch runs in one fan-out, the log shows one that has failed, or else the slowest. */
  recordRound(round: PhaseSource): void {
    this.parent?.recordRound(round);
    const { fanOutId } = round;
    const phases = this.#phases;
    const at = phases?.findLastIndex((phase) => phase.fanOutId === fanOutId) ?? -1;
    if (phases === undefined || fanOutId === undefined || at < 0) this.#record(round);
    else if (phases[at]?.end === "met") phases[at] = round;
  }

  #record(phase: PhaseSource): void {
    if (this.#phases === undefined) this.#phases = [phase];
    else if (this.#phases.length < PHASES_MAX) this.#phases.push(phase);
  }

  /**
   * Call this once the phases are no longer needed. A round refers to all that have shared its messages, and so to their
   * operations' other rounds. Under a steady load, that chain would keep ever more finished operations in memory.
   *
   * @param heir of a longer operation, which gets copies that refer to nothing
   */
  releasePhases(heir?: Deadline): void {
    if (heir !== undefined) for (const phase of this.#phases ?? []) heir.recordRound(copyOf(phase));
    this.#phases = undefined;
  }

  /** The recorded phases. Rounds are ordered by their end, other phases by their start. */
  phases(): readonly LoggedPhase[] {
    return this.#phases?.map((phase) => phase.toLog()) ?? [];
  }

  /** Settles as the promise does, unless the deadline passes first; `phase` names the wait in the log. */
  race<T>(promise: Promise<T>, phase: string): Promise<T | "deadline"> {
    const begun = this.#clock.now();
    let ms: number | undefined;
    const span = this.span?.child(spanNameOf(phase));
    const ended = (): void => {
      if (ms === undefined) span?.end(this.#hasPassed ? "deadline" : undefined);
      ms ??= Math.round(this.#clock.now() - begun);
    };
    this.#record({ toLog: () => ({ phase, ms: ms ?? Math.round(this.#clock.now() - begun) }) });
    return new Promise((resolve, reject) => {
      if (this.passed) resolve("deadline");
      const unsubscribe = this.subscribe(() => {
        ended();
        resolve("deadline");
      });
      // Handle the promise even after the deadline: an unhandled rejection would terminate the process.
      promise
        .finally(() => {
          ended();
          unsubscribe();
        })
        .then(resolve, reject);
    });
  }

  /** Call this when the operation has ended. Nothing is notified afterwards, and `passed` no longer changes. */
  cancel(): void {
    this.#isCancelled = true;
    this.#timer?.cancel();
  }

  /** Sets `#hasPassed` from the clock while there is no timer to set it. */
  #checkClock(now: Instant): void {
    if (this.#timer !== undefined || this.#isCancelled) return;
    if (now >= this.#at) this.#hasPassed = true;
  }

  #setTimer(): void {
    if (this.#timer !== undefined || this.#isCancelled) return;
    this.#timer = this.#passAfter(Math.max(0, this.#at - this.#clock.now()));
  }

  #passAfter(ms: number): Timer {
    return this.#clock.after(ms, () => {
      const leftMs = this.#at - this.#clock.now();
      // `restoreFullTimeout` has moved the deadline since the timer was set.
      if (leftMs >= TIMER_GRAIN_MS) {
        this.#timer = this.#passAfter(leftMs);
        return;
      }
      this.#hasPassed = true;
      this.#subscribers?.forEach((action) => action());
    });
  }
}

function copyOf(phase: PhaseSource): PhaseSource {
  const logged = phase.toLog();
  return { end: phase.end, fanOutId: phase.fanOutId, toLog: () => logged };
}
