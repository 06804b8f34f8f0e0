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

// As in Percolator, a transaction locks each of its keys with a pending intent, which is stored in the key's record. It
// commits by replacing the intent on one of them, its primary key, with a commit record, which is also an `Intent`. A
// key has room for one, so a commit record still blocks other transactions, but no longer plain writes.
//
// The coordinator is the node that has the client's request. It sends each step of a transaction, such as `lock`, to
// the key's proposer (in type names, its sequencer): the replica that runs Paxos for the key.

/**
 * After this long, the proposer responds with `locked`, and the coordinator asks again. It is below the time after
 * which the failure detector suspects a silent node.
 */
const WAIT_MS_MAX = 200;
/** The time limit for ending a transaction whose intent is overdue: it has made others wait for as long as it may. */
const RESOLVE_MS_MAX = 2_000;
/** The `beganAtMs` of a write outside transactions, and of a `reject` step. They place no intent, so they go first. */
const PLAIN_WRITE = -Infinity;

interface Waiter {
  /** When its transaction began, or {@link PLAIN_WRITE}. */
  readonly beganAtMs: number;
  /** Set while it sleeps. */
  wake: (() => void) | undefined;
}

interface Queue {
  /** Oldest first. */
  readonly waiters: Waiter[];
  /** The id of the intent that was last seen on the key. */
  intentId: string | undefined;
}

/**
 * Queues the operations that find an intent on their key, at the key's proposer. They wait without holding the
 * proposer's mutex for the key, because the step that releases the intent needs that. When an intent is released, all
 * plain writes go first, and then the oldest transaction. A waiter that finds an overdue intent ends the transaction
 * that placed it.
 *
 * The queues affect only order and latency, so they can live in memory. The proposer's `operationsMax` limits their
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
   * Runs a step of a transaction. Two kinds wait in the key's queue (`waitsForIntents`): `reject`, and a `lock` to
   * which the coordinator has given the transaction's start time, `waitsSinceMs`. Any other `lock` fails if the key is
   * taken.
   */
  async runStep(
    request: SequencerRequest,
    deadline: Deadline,
    run: () => Promise<SequencerResponse>,
  ): Promise<SequencerResponse> {
    const { key, step } = request;
    const queue = step?.kind === "lock" ? this.#queues.get(keyTextOf(key)) : undefined;
    // A repeated lock must not queue behind those that wait for its own intent. The ids are compared by prefix, because
    // the id on the primary key has a suffix, which keeps a delayed step from reviving an aborted transaction.
    const isHolder = step?.kind === "lock" && queue?.intentId?.startsWith(step.id) === true;
    let response: SequencerResponse;
    if (isHolder) response = await run();
    else if (waitsForIntents(step)) response = await this.wait(request, deadline, run);
    else if (queue === undefined) response = await run();
    // A lock that does not wait fails if others are queued, so that it cannot overtake them.
    else return { kind: "step", result: { isApplied: false } };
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
    // `endsAt` is the request's full deadline. The proposer uses only half of that time, so that the coordinator can
    // still try another replica. Waiting for at most a quarter stays well within that half.
    const until = clock.now() + Math.min(WAIT_MS_MAX, (deadline.endsAt - clock.now()) / 4);
    const beganAtMs = (step?.kind === "lock" ? step.waitsSinceMs : undefined) ?? PLAIN_WRITE;
    const waiter: Waiter = { beganAtMs, wake: undefined };
    const id = keyTextOf(key);
    const queue = this.#queues.get(id) ?? { waiters: [], intentId: undefined };
    const { waiters } = queue;
    const at = waiters.findLastIndex((other) => other.beganAtMs <= beganAtMs) + 1;
    waiters.splice(at, 0, waiter);
    this.#queues.set(id, queue);
    try {
      // A release by another proposer wakes no one here. It is noticed because waiters time out, their coordinators ask
      // again, and one that arrives at the head of the queue tries at once. Plain writes always do.
      const triesAtOnce = at === 0 || beganAtMs === PLAIN_WRITE;
      let response = blocked ?? (triesAtOnce ? await run() : LOCKED);
      while (response.kind === "locked") {
        queue.intentId = response.intent?.id ?? queue.intentId;
        if (response.intent !== undefined) this.#resolveIfOverdue(key, response.intent);
        if (!(await this.#sleep(waiter, until))) return LOCKED;
        // Allow this try half of the time until `endsAt`, as for a new request.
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
   * - A commit record: the plain writes.
   * - No intent: the plain writes, which sort first, and the oldest transaction.
   */
  #wake(key: RecordKey, intent: Intent | undefined): void {
    const queue = this.#queues.get(keyTextOf(key));
    if (queue === undefined) return;
    queue.intentId = intent?.id;
    if (locksKey(intent)) return;
    for (const { beganAtMs, wake } of queue.waiters) {
      if (beganAtMs === PLAIN_WRITE || intent === undefined) wake?.();
      // Stops at the oldest transaction: only one can get the lock.
      if (beganAtMs > PLAIN_WRITE) return;
    }
  }

  #resolveIfOverdue(key: RecordKey, intent: Intent): void {
    const { clock } = this.#modules;
    const id = intent.id + keyTextOf(key);
    const leftMs = intent.overdueAtMs - clock.wallMs();
    // No intent is given more than `PATIENCE_MS_MAX`. If more is left, the clocks were set back: treat it as overdue.
    const isOverdue = leftMs <= 0 || leftMs > PATIENCE_MS_MAX;
    if (!isOverdue || this.#resolving.has(id)) return;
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
