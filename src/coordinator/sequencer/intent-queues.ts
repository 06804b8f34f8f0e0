import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import {
  attemptOfStep,
  claimOf,
  isOptimistic,
  waitsForIntents,
} from "../../core/messages/transaction-step.ts";
import {
  keyTextOf,
  mayWound,
  PATIENCE_MS_MAX,
  PATIENCE_MS_MIN,
  patienceFor,
  type Intent,
  type KeyText,
} from "../../core/version/strong/intent.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Deadline } from "../engine/deadline.ts";
import { leaveToRecovery, resolveIntent } from "../intents/resolve.ts";
import type { StepModules } from "../intents/steps.ts";
import { blockersOf, type LockState } from "../../core/version/strong/intent-list.ts";
import { IntentQueue, type Waiter } from "./intent-queue.ts";

// As in Percolator, a transaction locks each of its keys with a pending intent, which is stored in the key's record. It
// commits by replacing the intent on one of them, its primary key, with a commit record, which is also an `Intent`.
// `blockersOf` says which intents an operation must wait for.
//
// The coordinator is the node that has the client's request. It sends each step of a transaction, such as `lock`, to
// the key's proposer.

/**
 * After this long, the proposer responds with `locked`, and the coordinator asks again. It is below the time after
 * which the failure detector suspects a silent node.
 */
const WAIT_MS_MAX = 200;
/** The time limit for ending a transaction whose intent is overdue: it has made others wait for as long as it may. */
const RESOLVE_MS_MAX = 2_000;
/** How long a waiter's place is kept while its coordinator sends the next request, and how many places per key. */
const BARRIER_MS = 200;
const BARRIERS_MAX = 64;

interface QueueModules extends StepModules {
  /** Tries the operation once. */
  readonly run: (request: SequencerRequest, deadline: Deadline) => Promise<SequencerResponse>;
}

/**
 * Queues the operations that find an intent on their key, at the key's proposer. They wait without holding the
 * proposer's mutex for the key, because the step that releases the intent needs that. `IntentQueue` has their order.
 * A waiter that finds an overdue intent ends the transaction that placed it.
 *
 * The queues affect only order and latency, so they can live in memory. The proposer's `operationsMax` limits their
 * length.
 */
export class IntentQueues {
  readonly #modules: QueueModules;
  readonly #queues = new Map<KeyText, IntentQueue>();
  /** By the intent's id and key. */
  readonly #resolving = new Set<string>();
  /** The slowest recent proposal of a step on this node. */
  #slowest = { ms: 0, until: -Infinity };

  constructor(modules: QueueModules) {
    this.#modules = modules;
  }

  /**
   * Runs an operation, and queues it if a transaction holds its key. A `lock` that does not wait (`waitsForIntents`)
   * fails instead.
   */
  async serve(request: SequencerRequest, deadline: Deadline): Promise<SequencerResponse> {
    const { key, step } = request;
    if (step?.kind === "lock") {
      const queue = this.#queueOf(key);
      // A repeated lock must not queue behind those that wait for its own intent. The id on a primary has a suffix.
      const isHolder = queue?.state.intents.some(({ id }) => id.startsWith(step.id)) === true;
      if (!isHolder && waitsForIntents(step)) return this.#wait(request, deadline);
      if (!isHolder && queue?.isHeldBack(this.#waiterOf(request)) === true)
        return this.#withHint(request, BUSY);
    }
    const response = await this.#modules.run(request, deadline);
    this.#notePace(response, deadline.begunAt);
    if (response.kind !== "locked") return this.#served(request, response);
    if (waitsForIntents(step)) return this.#wait(request, deadline, response);
    // What was in its way has left in the same proposal.
    deadline.halve();
    return this.#served(request, await this.#run(request, deadline));
  }

  async #run(request: SequencerRequest, deadline: Deadline): Promise<SequencerResponse> {
    const begunAt = this.#modules.clock.now();
    const response = await this.#modules.run(request, deadline);
    this.#notePace(response, begunAt);
    return response;
  }

  #notePace(response: SequencerResponse, begunAt: number): void {
    if (response.kind !== "step" || !response.result.isApplied) return;
    const now = this.#modules.clock.now();
    if (now - begunAt >= this.#slowest.ms || now >= this.#slowest.until)
      this.#slowest = { ms: now - begunAt, until: now + PATIENCE_MS_MAX };
  }

  #queueOf(key: RecordKey): IntentQueue | undefined {
    return this.#queues.size === 0 ? undefined : this.#queues.get(keyTextOf(key));
  }

  /** Tells a shared lock that has failed whether only other checks were in its way. */
  #withHint(request: SequencerRequest, response: SequencerResponse): SequencerResponse {
    if (response.kind !== "step" || response.result.isApplied) return response;
    if (this.#waiterOf(request).claim !== "shared") return response;
    const queue = this.#queues.get(keyTextOf(request.key));
    const intents = (response.locks ?? queue?.state)?.intents ?? [];
    if (queue?.hasWriter === true || intents.some((it) => it.kind !== "pending" || it.writes))
      return response;
    return { ...response, result: { ...response.result, isOnlyChecked: true } };
  }

  /** Ends an operation that has run without waiting. It may have freed the key, or had a place kept. */
  #served(request: SequencerRequest, response: SequencerResponse): SequencerResponse {
    const queue = this.#queueOf(request.key);
    if (queue !== undefined) {
      queue.state = locksIn(response) ?? queue.state;
      // A query comes from a reader, not from the attempt that it names.
      if (request.step?.kind !== "query") queue.removeBarriersOf(nameOf(request));
      this.#advance(request.key, queue);
    }
    return this.#withHint(request, response.kind === "locked" ? BUSY : response);
  }

  /**
   * Runs the operation whenever it has a chance, until no intent blocks it or the wait is over.
   *
   * @param blocked its `locked` response, if the caller has already run it once
   */
  async #wait(
    request: SequencerRequest,
    deadline: Deadline,
    blocked?: SequencerResponse,
  ): Promise<SequencerResponse> {
    const { clock } = this.#modules;
    // `endsAt` is the request's full deadline. The proposer uses only half of that time, so that the coordinator can
    // still try another replica. Waiting for at most a quarter stays well within that half.
    const until = clock.now() + Math.min(WAIT_MS_MAX, (deadline.endsAt - clock.now()) / 4);
    const { key } = request;
    const waiter = this.#waiterOf(request);
    const queue = this.#queues.get(keyTextOf(key)) ?? new IntentQueue();
    this.#queues.set(keyTextOf(key), queue);
    queue.removeBarriersOf(waiter.name);
    queue.add(waiter);
    let isExpectedBack = false;
    try {
      // A release by another proposer wakes no one here. It is noticed because waiters time out, their coordinators ask
      // again, and one that nobody holds back tries at once.
      let response =
        blocked ?? (queue.isHeldBack(waiter) ? LOCKED : await this.#run(request, deadline));
      for (;;) {
        queue.state = locksIn(response) ?? queue.state;
        if (response.kind !== "locked") return response;
        this.#resolveBlockers(key, waiter, queue);
        const sleeping = this.#sleep(waiter, until);
        // The proposal that blocked it may also have freed the key.
        queue.wake();
        const isWoken = (await sleeping) && clock.now() < until;
        // The holder of a ticket comes back to redeem it, and must not find the key taken by readers again.
        isExpectedBack = !isWoken || waiter.claim === "ticket";
        if (!isWoken) return LOCKED;
        // Allow this try half of the time until `endsAt`, as for a new request.
        deadline.halve();
        response = await this.#run(request, deadline);
      }
    } finally {
      if (isExpectedBack && waiter.claim !== "shared") this.#keepPlace(key, waiter, queue);
      else queue.remove(waiter);
      this.#advance(key, queue);
    }
  }

  #waiterOf(request: SequencerRequest): Waiter {
    const lock = request.step?.kind === "lock" ? request.step : undefined;
    return {
      name: nameOf(request),
      claim: claimOf(lock),
      beganAtMs: lock?.waitsSinceMs ?? Infinity,
      wounds: lock?.wounds === true,
      writes: lock?.writes !== false,
      isOptimistic: isOptimistic(lock),
    };
  }

  /** Otherwise new readers would take the key during each round trip to the writer's coordinator. */
  #keepPlace(key: RecordKey, waiter: Waiter, queue: IntentQueue): void {
    if (queue.barriers.length >= BARRIERS_MAX) return queue.remove(waiter);
    waiter.barrier = this.#modules.clock.after(BARRIER_MS, () => {
      queue.remove(waiter);
      this.#advance(key, queue);
    });
  }

  #advance(key: RecordKey, queue: IntentQueue): void {
    if (queue.isEmpty) this.#queues.delete(keyTextOf(key));
    else queue.wake();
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

  /** Ends the transactions in the waiter's way that are overdue, or that it may wound. */
  #resolveBlockers(key: RecordKey, waiter: Waiter, queue: IntentQueue): void {
    const isHeldBack = queue.isHeldBack(waiter);
    if (isHeldBack && !waiter.wounds) return;
    const wallMs = this.#modules.clock.wallMs();
    // The holder may have chosen its patience before the cluster slowed down.
    const { ms, until } = this.#slowest;
    const graceMs = this.#modules.clock.now() < until ? patienceFor(ms) - PATIENCE_MS_MIN : 0;
    // Behind a writer, a shared lock in effect waits for the other readers too, and one of them may be waiting for it.
    for (const intent of blockersOf(isHeldBack ? "exclusive" : waiter.claim, queue.state)) {
      const leftMs = intent.overdueAtMs - wallMs;
      // No intent is given more than `PATIENCE_MS_MAX`. If more is left, the clocks were set back.
      const isOverdue = leftMs + graceMs <= 0 || leftMs > PATIENCE_MS_MAX;
      if (isOverdue || (waiter.wounds && mayWound(waiter.name, intent.id)))
        this.#resolve(key, intent);
    }
  }

  #resolve(key: RecordKey, intent: Intent): void {
    const { clock } = this.#modules;
    const id = intent.id + keyTextOf(key);
    if (this.#resolving.has(id)) return;
    const limits = { until: clock.now() + RESOLVE_MS_MAX };
    this.#resolving.add(id);
    // A failure is ignored: the next waiter, or the background recovery, tries again.
    void resolveIntent(key, intent, limits, this.#modules)
      .catch(leaveToRecovery)
      .finally(() => this.#resolving.delete(id));
  }
}

/** Says that the operation still has to wait, without naming an intent. */
const LOCKED: SequencerResponse = { kind: "locked" };
const BUSY: SequencerResponse = { kind: "step", result: { isApplied: false } };

function nameOf({ step, identity }: SequencerRequest): string {
  return attemptOfStep(step) ?? identity.writeId;
}

function locksIn(response: SequencerResponse): LockState | undefined {
  return response.kind === "step" || response.kind === "locked" ? response.locks : undefined;
}
