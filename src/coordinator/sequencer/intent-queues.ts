import { assert } from "../../core/assert.ts";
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
import type { Instant } from "../../ports/clock.ts";
import type { Deadline } from "../engine/deadline.ts";
import { leaveToRecovery, resolveIntent } from "../intents/resolve.ts";
import type { StepModules } from "../intents/steps.ts";
import { blockersOf, type LockState } from "../../core/version/strong/intent-list.ts";
import { IntentQueue, type Waiter } from "./intent-queue.ts";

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

/** One request, from `enter` to `leave`. */
interface Visit {
  readonly request: SequencerRequest;
  readonly deadline: Deadline;
  /** `wait` and `refuse`: it may not be tried now. `try-again`: this try is its last. */
  next: "try" | "try-again" | "wait" | "refuse";
  triedAt: Instant;
  /** Set once it has joined its key's queue. */
  place: Place | undefined;
}

interface Place {
  readonly queue: IntentQueue;
  readonly waiter: Waiter;
  /** When the wait is over. */
  readonly until: Instant;
  /** Its coordinator will forward it again. */
  isExpectedBack: boolean;
}

/**
 * Queues the operations that find an intent on their key, at the key's proposer. They wait without holding the
 * proposer's lock for the key, because the step that releases the intent needs that. `IntentQueue` has their order.
 * `blockersOf` says which intents an operation must wait for. A waiter that finds an overdue one ends its transaction.
 *
 * The queues affect only order and latency, so they can live in memory. The proposer's `operationsMax` limits their
 * length.
 */
export class IntentQueues {
  readonly #modules: StepModules;
  readonly #queues = new Map<KeyText, IntentQueue>();
  /** By the intent's id and key. */
  readonly #resolving = new Set<string>();
  /** The slowest recent proposal of a step on this node. */
  #slowest = { ms: 0, until: -Infinity };

  constructor(modules: StepModules) {
    this.#modules = modules;
  }

  /** Most operations are tried at once, and only then find an intent. A `lock` keeps to the order of the queue. */
  enter(request: SequencerRequest, deadline: Deadline): Visit {
    const { key, step } = request;
    const triedAt = deadline.begunAt;
    const visit: Visit = { request, deadline, next: "try", triedAt, place: undefined };
    if (step?.kind !== "lock") return visit;
    const queue = this.#queueOf(key);
    // A repeated lock must not queue behind those that wait for its own intent. The id on a primary has a suffix.
    if (queue?.state.intents.some(({ id }) => id.startsWith(step.id)) === true) return visit;
    if (waitsForIntents(step)) {
      // A release by another proposer wakes no one here. It is noticed because waiters time out, their coordinators ask
      // again, and one that nobody holds back tries at once.
      const place = this.#enqueue(visit);
      if (place.queue.isHeldBack(place.waiter)) visit.next = "wait";
    } else if (queue?.isHeldBack(this.#waiterOf(request)) === true) visit.next = "refuse";
    return visit;
  }

  /**
   * Waits until the operation has a chance. A `lock` that does not wait (`waitsForIntents`) is refused instead.
   *
   * @returns undefined if it may be tried now. The promise has the response if it may not be tried at all.
   */
  awaitTurn(visit: Visit): Promise<SequencerResponse | undefined> | undefined {
    const { next, place, request } = visit;
    if (next === "refuse") return Promise.resolve(this.#withHint(request, BUSY));
    if (next !== "wait") return undefined;
    assert(place !== undefined, "an operation waits in its key's queue");
    const { clock } = this.#modules;
    const { queue, until, waiter } = place;
    this.#resolveBlockers(request.key, waiter, queue);
    return new Promise((resolve) => {
      const end = (isWoken: boolean): void => {
        timer.cancel();
        waiter.wake = undefined;
        // The holder of a ticket comes back to redeem it, and must not find the key taken by readers again.
        place.isExpectedBack = !isWoken || waiter.claim === "ticket";
        visit.next = "try";
        visit.triedAt = clock.now();
        resolve(isWoken ? undefined : LOCKED);
      };
      const timer = clock.after(Math.max(0, until - clock.now()), () => end(false));
      waiter.wake = () => end(clock.now() < until);
      // The proposal that blocked it may also have freed the key.
      queue.wake();
    });
  }

  /** @returns the operation's response; undefined if an intent has blocked it, and it is to be tried again */
  afterTry(visit: Visit, response: SequencerResponse): SequencerResponse | undefined {
    const { request } = visit;
    this.#notePace(response, visit.triedAt);
    const isBlocked = response.kind === "locked";
    const mustQueue = isBlocked && waitsForIntents(request.step);
    const place = visit.place ?? (mustQueue ? this.#enqueue(visit) : undefined);
    if (place !== undefined) {
      place.queue.state = locksIn(response) ?? place.queue.state;
      if (!isBlocked) return response;
      visit.next = "wait";
    } else {
      if (!isBlocked || visit.next === "try-again") return this.#served(request, response);
      // What was in its way has left in the same proposal.
      visit.next = "try-again";
      visit.triedAt = this.#modules.clock.now();
    }
    return undefined;
  }

  /** To be called once, however the operation has ended. */
  leave({ place, request: { key } }: Visit): void {
    if (place === undefined) return;
    const { isExpectedBack, queue, waiter } = place;
    assert(waiter.wake === undefined, "no waiter leaves while it sleeps");
    if (isExpectedBack && waiter.claim !== "shared") this.#keepPlace(key, waiter, queue);
    else queue.remove(waiter);
    this.#advance(key, queue);
  }

  #enqueue(visit: Visit): Place {
    const now = this.#modules.clock.now();
    // A quarter of the time that is left stays well within the half that the sequencer may use.
    const until = now + Math.min(WAIT_MS_MAX, (visit.deadline.endsAt - now) / 4);
    const keyText = keyTextOf(visit.request.key);
    const waiter = this.#waiterOf(visit.request);
    const queue = this.#queues.get(keyText) ?? new IntentQueue();
    this.#queues.set(keyText, queue);
    queue.removeBarriersOf(waiter.name);
    queue.add(waiter);
    return (visit.place = { queue, waiter, until, isExpectedBack: false });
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
export const LOCKED: SequencerResponse = { kind: "locked" };
const BUSY: SequencerResponse = { kind: "step", result: { isApplied: false } };

function nameOf({ step, write }: SequencerRequest): string {
  return attemptOfStep(step) ?? write.identity.writeId;
}

function locksIn(response: SequencerResponse): LockState | undefined {
  return response.kind === "step" || response.kind === "locked" ? response.locks : undefined;
}
