import type { NodeId } from "../../core/ids.ts";
import type { Clock } from "../../ports/clock.ts";
import { spanNameOf, type Span } from "../../ports/tracing.ts";
import { Deadline } from "./deadline.ts";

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

/** The keys of a batch share a context, and each may need rounds of its own. */
const PHASES_MAX = 64;

/** What the steps of one operation share: its deadline, its span, its batch, and its phases for the log. */
export class OperationContext {
  readonly deadline: Deadline;
  /** The span of the operation, if it is traced. */
  readonly span: Span | undefined;
  /** The same object for the operations of one batch, whose client waits for all of them. undefined for others. */
  batch: object | undefined;
  /** Of the operation on this node that this is a part of. Its log line shows these rounds too. */
  parent: OperationContext | undefined;
  readonly #clock: Clock;
  #phases: PhaseSource[] | undefined;
  #hasTimedOut = false;

  /** @param timeoutMsMax the time until `deadline.countsUntil` */
  constructor(clock: Clock, timeoutMs: number, timeoutMsMax = timeoutMs, span?: Span) {
    this.deadline = new Deadline(clock.now(), timeoutMs, timeoutMsMax);
    this.span = span;
    this.#clock = clock;
  }

  /** Once it is set, the operation's rounds and waits end at once, whatever their limits. */
  get hasTimedOut(): boolean {
    return this.#hasTimedOut;
  }

  /** A round may time out slightly before its limit. The operation must then not go on as if it had time left. */
  timeOut(): void {
    this.#hasTimedOut = true;
  }

  isPast(until = this.deadline.endsAt): boolean {
    return this.#hasTimedOut || this.#clock.now() >= until;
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
  releasePhases(heir?: OperationContext): void {
    if (heir !== undefined) for (const phase of this.#phases ?? []) heir.recordRound(copyOf(phase));
    this.#phases = undefined;
  }

  /** The recorded phases. Rounds are ordered by their end, other phases by their start. */
  phases(): readonly LoggedPhase[] {
    return this.#phases?.map((phase) => phase.toLog()) ?? [];
  }

  /** Settles as the promise does, unless `until` comes first; `phase` names the wait in the log. */
  race<T>(
    promise: Promise<T>,
    phase: string,
    until = this.deadline.endsAt,
  ): Promise<T | "deadline"> {
    const begun = this.#clock.now();
    let ms: number | undefined;
    const span = this.span?.child(spanNameOf(phase));
    const ended = (): void => {
      if (ms === undefined) span?.end(this.#hasTimedOut ? "deadline" : undefined);
      ms ??= Math.round(this.#clock.now() - begun);
    };
    this.#record({ toLog: () => ({ phase, ms: ms ?? Math.round(this.#clock.now() - begun) }) });
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.timeOut();
        ended();
        resolve("deadline");
      };
      const timer = this.isPast(until) ? undefined : this.#clock.after(until - begun, giveUp);
      if (timer === undefined) giveUp();
      // Handle the promise even after the deadline: an unhandled rejection would terminate the process.
      promise
        .finally(() => {
          ended();
          timer?.cancel();
        })
        .then(resolve, reject);
    });
  }
}

function copyOf(phase: PhaseSource): PhaseSource {
  const logged = phase.toLog();
  return { end: phase.end, fanOutId: phase.fanOutId, toLog: () => logged };
}
