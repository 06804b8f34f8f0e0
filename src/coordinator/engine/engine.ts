import { GROUPED_VALUE_BYTES_MAX, type Backlog } from "../../core/limits/batch-limits.ts";
import type { Instant, Timer } from "../../ports/clock.ts";
import { TIMER_GRAIN_MS } from "./deadline.ts";
import { FanOut, type FanOutModules, type Scheduled, type Scheduler } from "./fan-out.ts";
import { Hedging, type HedgingOptions } from "./hedging.ts";
import { Outbox } from "./outbox.ts";
import type { Phase } from "./phase.ts";
import type { Quorum, Round, RoundEnd } from "./round.ts";

/** Clients that were answered together return together, and the first of them finds nothing in flight. */
const NEXT_BURST_MS_MAX = 20;
/** A round looks at this many outboxes for one to join, so that many buckets or timeouts cost no more than a few. */
const OUTBOXES_SEARCHED_MAX = 32;

export interface RoundModules extends FanOutModules {
  readonly engine: Engine;
}

/**
 * Runs the rounds of all operations of a node: those of single requests, batches and transactions alike.
 *
 * An operation awaits a `Round`. The round joins an `Outbox` with others of the same phase. A `FanOut` then sends one
 * message per replica for all of them, and resumes each operation when its round has ended. One timer serves all
 * deadlines and hedged requests.
 *
 * An idle node sends as soon as the running code has returned. A busy one waits for the end of the event loop's turn,
 * because each request arrives in an event of its own. That wait is as harmless as a delay in the network.
 *
 * "As soon as" means in a microtask. So operations that were resumed together share their next messages only if each
 * takes equally many `await`s to its next round. Await a value that is rarely a promise only if it is one.
 */
export class Engine implements Scheduler {
  readonly hedging: Hedging;
  readonly #modules: FanOutModules;
  /** Oldest first. */
  readonly #outboxes: Outbox<unknown, unknown>[] = [];
  /** In no order. */
  readonly #running: Scheduled[] = [];
  /** How many of those wait for replicas. A phase that `delegates` does not count. */
  #busyCount = 0;
  #expectsMoreUntil: Instant = -Infinity;
  #timer: Timer | undefined;
  #timerAt: Instant = Infinity;

  constructor(options: HedgingOptions, modules: FanOutModules) {
    this.hedging = new Hedging(options);
    this.#modules = modules;
  }

  /** Resolves when the round has ended, and rejects only because of a bug. */
  run<I, T, Q extends Quorum<T>>(round: Round<I, T, Q>): Promise<RoundEnd> {
    const resumed = round.untilResumed();
    this.#post(round);
    return resumed;
  }

  /** Puts the round into an outbox, or sends it at once if it has its own messages. */
  #post<I, T>(round: Round<I, T>): void {
    const { bytes, phase, sharedKey } = round;
    const isShareable = (phase.sendMany ?? phase.sendStreamed) !== undefined;
    if (sharedKey === undefined || !isShareable || bytes > GROUPED_VALUE_BYTES_MAX)
      return this.#fanOut(new Outbox<I, T>(round));
    // An outbox takes only rounds of its own phase, and so of its own types.
    const outboxes = this.#outboxes as Outbox<I, T>[];
    const oldest = Math.max(0, outboxes.length - OUTBOXES_SEARCHED_MAX);
    for (let at = outboxes.length - 1; at >= oldest; at--) if (outboxes[at]?.add(round)) return;
    const outbox = new Outbox<I, T>(round);
    outboxes.push(outbox);
    const flush = (): void => {
      outboxes.splice(outboxes.indexOf(outbox), 1);
      this.#fanOut(outbox);
    };
    // A batch is complete already.
    const mayGrow = outbox.batch === undefined && phase.sendsAtOnce !== true;
    // A coordinator-only node may have only phases that delegate in flight, and must still gather a streamed one.
    const isBusy = this.#isBusy || (phase.sendStreamed !== undefined && this.#running.length > 0);
    if (mayGrow && isBusy) this.#modules.clock.soon(flush);
    else void Promise.resolve().then(flush);
  }

  /**
   * Runs the rounds of one operation with one message per replica, and resolves when all have ended.
   *
   * @param rounds of one phase that has `sendMany`, with one deadline
   */
  async runTogether<I, T, Q extends Quorum<T>>(rounds: readonly Round<I, T, Q>[]): Promise<void> {
    const [first, ...others] = rounds;
    if (first === undefined) return;
    const ends = rounds.map((round) => round.untilResumed());
    const outbox = new Outbox<I, T>(first);
    outbox.rounds.push(...others);
    this.#fanOut(outbox);
    await Promise.all(ends);
  }

  /** The rounds of this phase for which nothing has been sent yet. */
  backlog(phase: Pick<Phase<never, never>, "name">): Backlog {
    const sum = { count: 0, bytes: 0 };
    for (const outbox of this.#outboxes) {
      if (outbox.phase !== phase) continue;
      sum.count += outbox.rounds.length;
      sum.bytes += outbox.bytes;
    }
    return sum;
  }

  get #isBusy(): boolean {
    return this.#busyCount > 0 || this.#modules.clock.now() < this.#expectsMoreUntil;
  }

  #fanOut<I, T>(outbox: Outbox<I, T>): void {
    const fanOut = new FanOut(outbox, this, this.#modules);
    fanOut.index = this.#running.push(fanOut) - 1;
    if (outbox.phase.delegates !== true) this.#busyCount += 1;
    try {
      const sharers = fanOut.start();
      if (sharers > 1) this.#expectsMoreUntil = this.#modules.clock.now() + NEXT_BURST_MS_MAX;
    } catch (error) {
      fanOut.abort(error);
    }
  }

  /** The timer stays set while others run. It may then fire for nothing, which is cheaper than resetting it. */
  remove(fanOut: Scheduled): void {
    if (this.#running[fanOut.index] !== fanOut) return;
    const last = this.#running.pop() ?? fanOut;
    if (last !== fanOut) this.#running[(last.index = fanOut.index)] = last;
    if (fanOut.phase.delegates !== true) this.#busyCount -= 1;
    if (this.#running.length > 0) return;
    this.#timer?.cancel();
    this.#timerAt = Infinity;
  }

  wakeAt(at: Instant, now: Instant): void {
    if (at >= this.#timerAt) return;
    this.#timer?.cancel();
    this.#timerAt = at;
    this.#timer = this.#modules.clock.after(Math.max(0, at - now), () => this.#onTimer());
  }

  #onTimer(): void {
    const now = this.#modules.clock.now();
    this.#timerAt = Infinity;
    for (const fanOut of this.#running.filter(({ dueAt }) => dueAt < now + TIMER_GRAIN_MS))
      if (this.#running[fanOut.index] === fanOut) fanOut.wake(now);
    let next = Infinity;
    for (const { dueAt } of this.#running) next = Math.min(next, dueAt);
    this.wakeAt(next, this.#modules.clock.now());
  }
}
