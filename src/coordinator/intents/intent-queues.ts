import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import { waitsForIntents } from "../../core/messages/transaction-step.ts";
import {
  keyTextOf,
  locksKey,
  PATIENCE_MS_MAX,
  type Intent,
  type KeyText,
} from "../../core/version/strong/intent.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Deadline } from "../rounds/deadline.ts";
import { leaveToRecovery, resolveIntent } from "./resolve.ts";
import type { StepModules } from "./steps.ts";

// As in Percolator, a transaction locks each of its keys with an intent, which is stored in the key's record. It
// commits by replacing the intent on one of them, its primary key, with a commit record. A step is one request of a
// transaction for one key, such as `lock`. A key's proposer, or sequencer, is the replica that runs Paxos for its
// writes.

/**
 * After this long, the proposer responds with `locked`, and the coordinator asks again. It is below the time after
 * which the failure detector suspects a silent node.
 */
const WAIT_MS_MAX = 200;
/** The time limit for ending a transaction whose intent is overdue: it has made others wait for as long as it may. */
const RESOLVE_MS_MAX = 2_000;
/** The `sinceMs` of a plain write, one outside transactions. It sorts first, because it holds up no one. */
const PLAIN_WRITE = -Infinity;

interface Waiter {
  /** When its transaction began, or {@link PLAIN_WRITE}. */
  readonly sinceMs: number;
  /** Set while it sleeps. */
  wake: (() => void) | undefined;
}

interface Queue {
  /** Oldest first. */
  readonly waiters: Waiter[];
  /** The id of the intent that was last seen on the key. */
  holder: string | undefined;
}

/**
 * Queues the operations that find their key locked by a transaction's intent, at the key's proposer. They wait without
 * the key's in-memory lock, because the step that releases the intent needs that. When an intent is released, all plain
 * writes go first, and then the oldest transaction. A waiter that finds an overdue intent ends its transaction.
 *
 * The queues affect only order and latency, so they can live in memory. The sequencer's `operationsMax` limits their
 * length.
 */
export class IntentQueues {
  readonly #modules: StepModules;
  readonly #queues = new Map<KeyText, Queue>();
  /** By the intent's id and key. */
  readonly #resolving = new Set<string>();

  constructor(modules: StepModules) {
    this.#modules = modules;
  }

  /**
   * Runs a step of a transaction. A `lock` step either waits in the key's queue or fails at once if the key is taken;
   * the coordinator chooses which, with `waitsSinceMs`.
   */
  async runStep(
    request: SequencerRequest,
    deadline: Deadline,
    run: () => Promise<SequencerResponse>,
  ): Promise<SequencerResponse> {
    const { key, step } = request;
    const queue = step?.kind === "lock" ? this.#queues.get(keyTextOf(key)) : undefined;
    // A repeated lock must not queue behind those that wait for its own intent. The ids are compared by prefix, because
    // on the primary key the proposer appends a hash of its ballot to the step's id.
    const isHolder = step?.kind === "lock" && queue?.holder?.startsWith(step.id) === true;
    const waits = waitsForIntents(step);
    // A lock that does not wait fails if others are queued, so that it cannot overtake them.
    if (queue !== undefined && !waits && !isHolder)
      return { kind: "step", result: { isApplied: false } };
    const response = await (waits && !isHolder ? this.wait(request, deadline, run) : run());
    if (response.kind === "step") this.#wake(key, response.result.intent);
    return response;
  }

  /**
   * Runs the operation whenever it has a chance, until no intent blocks it or the wait is over.
   *
   * @param blocked its `locked` response, if the caller has already run it once
   */
  async wait(
    { key, step }: SequencerRequest,
    deadline: Deadline,
    run: () => Promise<SequencerResponse>,
    blocked?: SequencerResponse,
  ): Promise<SequencerResponse> {
    const { clock } = this.#modules;
    // The proposer gives itself only half of the request's time (`Deadline.halve`), so that the coordinator can still
    // try another replica. Waiting for at most a quarter stays well within that half.
    const until = clock.now() + Math.min(WAIT_MS_MAX, (deadline.endsAt - clock.now()) / 4);
    const sinceMs = (step?.kind === "lock" ? step.waitsSinceMs : undefined) ?? PLAIN_WRITE;
    const waiter: Waiter = { sinceMs, wake: undefined };
    const id = keyTextOf(key);
    const queue = this.#queues.get(id) ?? { waiters: [], holder: undefined };
    const { waiters } = queue;
    const at = waiters.findLastIndex((other) => other.sinceMs <= sinceMs) + 1;
    waiters.splice(at, 0, waiter);
    this.#queues.set(id, queue);
    try {
      // The first in the queue tries without being woken, so it also notices a release that another proposer has made.
      // Plain writes never wait for their turn.
      const isTurn = at === 0 || sinceMs === PLAIN_WRITE;
      let response = blocked ?? (isTurn ? await run() : LOCKED);
      while (response.kind === "locked") {
        queue.holder = response.intent?.id ?? queue.holder;
        if (response.intent !== undefined) this.#resolveIfOverdue(key, response.intent);
        if (!(await this.#sleep(waiter, until))) return LOCKED;
        // As for a new request: if this try gets stuck, half of the remaining time is left for another replica.
        deadline.halve();
        response = await run();
      }
      return response;
    } finally {
      waiters.splice(waiters.indexOf(waiter), 1);
      if (waiters.length === 0) this.#queues.delete(id);
    }
  }

  /** @returns whether it was woken in time */
  #sleep(waiter: Waiter, until: number): Promise<boolean> {
    const { clock } = this.#modules;
    return new Promise((resolve) => {
      const end = (isWoken: boolean): void => {
        timer.cancel();
        waiter.wake = undefined;
        resolve(isWoken);
      };
      const timer = clock.after(Math.max(0, until - clock.now()), () => end(false));
      waiter.wake = () => end(true);
    });
  }

  /**
   * Wakes the waiters that can proceed, given the key's intent after a step:
   *
   * - A pending intent: none.
   * - A commit record, which delays only other transactions: the plain writes.
   * - No intent: the plain writes, which sort first, and the oldest transaction.
   */
  #wake(key: RecordKey, intent: Intent | undefined): void {
    const queue = this.#queues.get(keyTextOf(key));
    if (queue === undefined) return;
    queue.holder = intent?.id;
    if (locksKey(intent)) return;
    for (const { sinceMs, wake } of queue.waiters) {
      if (sinceMs === PLAIN_WRITE || intent === undefined) wake?.();
      // Stops at the oldest transaction: only one can get the lock.
      if (sinceMs > PLAIN_WRITE) return;
    }
  }

  #resolveIfOverdue(key: RecordKey, intent: Intent): void {
    const { clock } = this.#modules;
    const id = intent.id + keyTextOf(key);
    const leftMs = intent.overdueAtMs - clock.wallMs();
    // No intent is given more than `PATIENCE_MS_MAX`. If more is left, the clocks were set back: treat it as overdue.
    if ((leftMs > 0 && leftMs <= PATIENCE_MS_MAX) || this.#resolving.has(id)) return;
    const limits = { until: clock.now() + RESOLVE_MS_MAX };
    this.#resolving.add(id);
    // A failure is ignored: the next waiter, or the background recovery, tries again.
    void resolveIntent(key, intent, limits, this.#modules)
      .catch(leaveToRecovery)
      .finally(() => this.#resolving.delete(id));
  }
}

/** Says that the operation still has to wait, without naming an intent. */
const LOCKED: SequencerResponse = { kind: "locked", intent: undefined };
