import { assert } from "../../core/assert.ts";
import type { NodeId } from "../../core/ids.ts";
import { responseAt, type GroupResponse, type ReplicaResponse } from "../../core/response.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import type { Buggify } from "../../ports/buggify.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { TIMER_GRAIN_MS } from "./deadline.ts";
import { FanOutMonitor } from "./fan-out-monitor.ts";
import { HedgeTimer } from "./hedge-timer.ts";
import type { Hedging } from "./hedging.ts";
import { lingerEnd, lingers } from "./lingering.ts";
import type { Outbox } from "./outbox.ts";
import type { Phase, Recipient } from "./phase.ts";
import { queryOrder, SharedOrder } from "./replica-order.ts";
import {
  noteResponse,
  type Message,
  type Round,
  type RoundEnd,
  type SentRequest,
} from "./round.ts";
import { awaitedMessages, grantsSplit, isSplittable } from "./splitting.ts";

export interface FanOutModules extends BaseModules {
  readonly buggify: Buggify;
  readonly replicas: Replicas;
}

/** What a fan-out needs of the engine, which has the timer. */
export interface Scheduler {
  readonly hedging: Hedging;
  /** Calls `wake` no later than this. */
  wakeAt(at: Instant, now: Instant): void;
  remove(fanOut: Scheduled): void;
}

export interface Scheduled {
  /** Its place in the engine's list. */
  index: number;
  readonly phase: Pick<Phase<never, never>, "delegates">;
  readonly dueAt: Instant;
  wake(now: Instant): void;
}

/**
 * Runs the rounds of one outbox, with one message per replica. Each round has its own replicas and quorum, and ends by
 * itself. Every event, whether the start, a response or the timer, updates the rounds, and then calls `#advance`, which
 * sends the requests that they have queued and resumes the operations whose round has ended.
 *
 * It follows three policies, each in its own file:
 *
 * - Hedging (`hedge-timer.ts`): if a replica is slow, query another one.
 * - Splitting (`splitting.ts`): if a message for several clients' keys is slow, repeat it key by key.
 * - Lingering (`lingering.ts`): the keys of a batch wait for each other, to share their next phase too.
 */
export class FanOut<I, T> implements Scheduled {
  index = -1;
  readonly phase: Phase<I, T>;
  readonly #id = Symbol();
  readonly #outbox: Outbox<I, T>;
  readonly #modules: FanOutModules;
  readonly #scheduler: Scheduler;
  readonly #hedging: Hedging;
  readonly #monitor: FanOutMonitor;
  readonly #begunAt: Instant;
  /** Not sent yet. */
  readonly #queued: Message<I, T>[] = [];
  /** Ended, but not resumed yet. */
  #ended: Round<I, T>[] = [];
  /** The number of rounds that have not ended, and how many of them are traced. */
  #pending: number;
  #tracedPending = 0;
  /** For metrics: `met`, or else the end of the last round that failed. */
  #outcome: RoundEnd = "met";
  #isSending = false;
  #isExpiring = false;
  /** undefined if overdue responses would change nothing. */
  #hedgeTimer: HedgeTimer | undefined;
  #maySplit: boolean;
  #lingersUntil = Infinity;
  /** Fault injection for the simulator. */
  #sendsLeft = Infinity;

  constructor(outbox: Outbox<I, T>, scheduler: Scheduler, modules: FanOutModules) {
    const { phase, rounds } = outbox;
    this.phase = phase;
    this.#outbox = outbox;
    this.#modules = modules;
    this.#scheduler = scheduler;
    this.#hedging = rounds[0]?.hedging ?? scheduler.hedging;
    this.#monitor = new FanOutMonitor(phase, this.#hedging, modules.telemetry);
    this.#begunAt = modules.clock.now();
    this.#pending = rounds.length;
    this.#maySplit = isSplittable(outbox);
  }

  get dueAt(): Instant {
    const deadline = this.#isExpiring ? Infinity : this.#outbox.deadline;
    return Math.min(deadline, this.#hedgeTimer?.dueAt ?? Infinity, this.#lingersUntil);
  }

  /** @returns how many single requests share the messages */
  start(): number {
    const { buggify, replicas } = this.#modules;
    const { deadline, rounds, traced } = this.#outbox;
    const { keepsOrder = false, storesVersion = false, usesDigests = false } = this.phase;
    const now = this.#begunAt;
    let order: SharedOrder | undefined;
    const isLate = now >= deadline;
    let singles = 0;
    let isWatched = this.#maySplit;
    for (const round of rounds) {
      const hasSpares = round.first < round.replicas.length;
      if (!keepsOrder && (hasSpares || usesDigests))
        round.replicas =
          rounds.length === 1
            ? queryOrder(replicas, round.replicas)
            : (order ??= new SharedOrder(replicas)).of(round.replicas);
      // The timer is needed only if a replica is left to hedge with, or the quorum may stop waiting for slow ones.
      isWatched ||= hasSpares || round.quorum.noteLongDelay !== undefined;
      if (round.opContext.batch === undefined) singles += 1;
      if (round.opContext === traced) this.#tracedPending += 1;
      if (!isLate) this.#queueRequired(round, now);
    }
    const sharers = rounds.length > 1 ? singles : 0;
    this.#monitor.begin(traced?.span, sharers);
    if (isLate) {
      this.#expire();
      return sharers;
    }
    if (isWatched) {
      // More messages mean more slow ones. If one key starts with 2 requests, 6 messages add as much as 3 such keys.
      this.#hedging.addRoundToBudget(this.#queued.length / Math.max(1, rounds[0]?.first ?? 1));
      this.#hedgeTimer = new HedgeTimer(this.#hedging, now);
    }
    if (storesVersion && buggify("write-reaches-one-replica")) this.#sendsLeft = 1;
    this.#sendQueued();
    // A quorum may be met by what it knew before the round.
    for (const round of rounds) this.#decide(round, now);
    if (this.#pending > 0) this.#scheduler.wakeAt(this.dueAt, now);
    this.#advance(now);
    return sharers;
  }

  /** Ends every operation with this error, which is a bug. */
  abort(error: unknown): void {
    this.#scheduler.remove(this);
    for (const round of this.#outbox.rounds) {
      round.end ??= "unreachable";
      round.abort(error);
    }
  }

  /** A timer may fire slightly early, so less than its resolution counts as no time left. */
  wake(now: Instant): void {
    const dueUpTo = now + TIMER_GRAIN_MS;
    if (!this.#isExpiring && this.#outbox.deadline < dueUpTo) {
      this.#isExpiring = true;
      // If this process was stalled, let this turn of the event loop read the responses that arrived in time.
      this.#modules.clock.soon(() => this.#expire());
    }
    const timer = this.#hedgeTimer;
    if (timer !== undefined && timer.dueAt < dueUpTo) this.#onOverdue(timer, now);
    this.#advance(now);
    if (this.#lingersUntil < dueUpTo) this.#resumeEnded();
  }

  #expire(): void {
    const now = this.#modules.clock.now();
    for (const round of this.#outbox.rounds)
      if (round.end === undefined) this.#finish(round, "deadline", now);
    this.#advance(now);
  }

  #onOverdue(timer: HedgeTimer, now: Instant): void {
    const { deadline, rounds } = this.#outbox;
    const isLongOverdue = timer.isLongOverdue(now);
    for (const round of rounds) {
      if (isLongOverdue && round.end === undefined) {
        round.quorum.noteLongDelay?.();
        this.#decide(round, now);
      }
      while (round.end === undefined && timer.grantsHedge(round, now, this.#modules.replicas))
        this.#queue(round, "hedged", now);
    }
    this.#sendQueued();
    const wantsSplit = isLongOverdue && this.#maySplit && this.#pending > 0;
    if (wantsSplit && grantsSplit(timer, { begunAt: this.#begunAt, deadline, now })) {
      this.#maySplit = false;
      for (const [round, message] of awaitedMessages(rounds))
        this.#repeat(round, message, "successes");
    }
    const maySendMore = rounds.some(
      ({ end, next }) => !end && (this.#maySplit || next !== undefined),
    );
    timer.reset(now, maySendMore);
  }

  /** Asks a replica again, for one key. @param counts after a failure, a pending original may still succeed */
  #repeat(round: Round<I, T>, message: SentRequest & Recipient, counts: "all" | "successes"): void {
    const { deadline, isLocal, node, replica } = message;
    round.detach(message);
    const span = round.opContext.span === undefined ? undefined : message.span;
    const to = { node, replica, isLocal, isDigest: false, deadline, span };
    this.phase.send?.(to, round.item, (response) => {
      if (response.kind !== "ok" && counts === "successes") return;
      const now = this.#modules.clock.now();
      round.receive(node, response, now);
      this.#afterResponse(round, now);
      this.#advance(now);
    });
  }

  /** Queues the initial requests, and later a replacement for each one that has failed. */
  #queueRequired(round: Round<I, T>, now: Instant): void {
    while (round.next !== undefined && round.needsRequest && round.maySend)
      this.#queue(round, round.requests.length < round.first ? "initial" : "fallback", now);
  }

  /** Adds the round's request to the message for its next replica. */
  #queue(round: Round<I, T>, reason: SentRequest["reason"], now: Instant): void {
    const { next: node, requests } = round;
    assert(node !== undefined, "a replica is left");
    // A hedged or fallback request fetches the value too, because it may have to replace the first one.
    const isDigest = this.phase.usesDigests === true && reason === "initial" && requests.length > 0;
    for (const message of this.#queued) {
      if (message.node !== node || message.isDigest !== isDigest || message.reason !== reason)
        continue;
      message.rounds.push(round);
      requests.push(message);
      return;
    }
    const message = this.#newMessage(node, { isDigest, reason, sentAt: now }, round);
    requests.push(message);
    // The local replica goes first, because failures of the others may end the round before the last request is sent.
    if (message.isLocal) this.#queued.unshift(message);
    else this.#queued.push(message);
  }

  #newMessage(
    node: NodeId,
    { isDigest, reason, sentAt }: Pick<Message<I, T>, "isDigest" | "reason" | "sentAt">,
    round: Round<I, T>,
  ): Message<I, T> {
    const { replicas } = this.#modules;
    return {
      node,
      sentAt,
      reason,
      tookMs: undefined,
      failure: undefined,
      replica: replicas.of(node),
      isLocal: node === replicas.self,
      isDigest,
      deadline: this.#outbox.deadline,
      span: undefined,
      rounds: [round],
    };
  }

  /** A message may get its response synchronously, and any fallback requests then join the queue. */
  #sendQueued(): void {
    this.#isSending = true;
    try {
      for (let next = this.#queued.shift(); next !== undefined; next = this.#queued.shift())
        this.#send(next);
    } finally {
      this.#isSending = false;
    }
  }

  #send(message: Message<I, T>): void {
    // The response to an earlier message may have ended a round since it was queued.
    if (!message.rounds.every(maySend)) message.rounds = message.rounds.filter(maySend);
    const { rounds } = message;
    const [first] = rounds;
    if (first === undefined) return;
    for (const { quorum } of rounds) quorum.send?.();
    const { traced } = this.#outbox;
    const isTraced = traced !== undefined && rounds.some(({ opContext }) => opContext === traced);
    message.span = this.#monitor.sending(message, isTraced);
    this.#sendsLeft -= 1;
    if (this.#sendsLeft < 0) return;
    const { send, sendMany, sendStreamed } = this.phase;
    if (rounds.length === 1 && send !== undefined)
      return send(message, first.item, (response) => this.#receiveOne(message, first, response));
    if (sendStreamed !== undefined)
      return sendStreamed(message, rounds.map(itemOf), (response, at) =>
        this.#receiveStreamed(message, at, response),
      );
    assert(sendMany !== undefined, "only a phase with a request for several keys is shared");
    sendMany(message, rounds.map(itemOf), (response) => this.#receiveMany(message, response));
  }

  #receiveOne(message: Message<I, T>, round: Round<I, T>, response: ReplicaResponse<T>): void {
    const now = this.#modules.clock.now();
    round.receive(message.node, response, now);
    this.#monitor.received(message);
    this.#afterResponse(round, now);
    this.#advance(now);
  }

  #receiveStreamed(message: Message<I, T>, at: number, response: ReplicaResponse<T>): void {
    const now = this.#modules.clock.now();
    const round = message.rounds[at];
    assert(round !== undefined, "a response is for a key of the message");
    const own = round.detach(message);
    round.receive(message.node, response, now);
    this.#monitor.received(message, own);
    this.#afterResponse(round, now);
    this.#advance(now);
  }

  #receiveMany(message: Message<I, T>, response: GroupResponse<T>): void {
    const now = this.#modules.clock.now();
    const omitsValue = message.isDigest ? undefined : this.phase.omitsValue;
    noteResponse(message, response, now);
    this.#monitor.received(message);
    message.rounds.forEach((round, at) => {
      const own = responseAt(response, at);
      if (own.kind === "ok" && round.end === undefined && omitsValue?.(own.value) === true)
        return this.#repeat(round, message, "all");
      round.receive(message.node, own, now, message);
      this.#afterResponse(round, now);
    });
    this.#advance(now);
  }

  #afterResponse(round: Round<I, T>, now: Instant): void {
    this.#decide(round, now);
    if (round.end === undefined) this.#queueRequired(round, now);
  }

  #decide(round: Round<I, T>, now: Instant): void {
    if (round.end !== undefined) return;
    const end = round.endAt(now, this.#outbox.deadline);
    if (end !== undefined) this.#finish(round, end, now);
  }

  #finish(round: Round<I, T>, end: RoundEnd, now: Instant): void {
    const { opContext } = round;
    round.finish(end, now - this.#begunAt, this.#id);
    opContext.recordRound(round);
    if (end === "deadline") opContext.timeOut();
    this.#ended.push(round);
    if (end !== "met") this.#outcome = end;
    if (opContext === this.#outbox.traced && --this.#tracedPending === 0)
      this.#monitor.endTrace(opContext.batch === undefined ? end : this.#outcome);
    this.#pending -= 1;
    if (this.#pending > 0) return;
    this.#scheduler.remove(this);
    this.#monitor.end(this.#outcome, now - this.#begunAt);
    if (this.#hedgeTimer?.wasOverBudget === true) this.#monitor.countOverBudget();
  }

  #advance(now: Instant): void {
    // A synchronous response leaves the rest to the event that is sending.
    if (this.#isSending) return;
    this.#sendQueued();
    if (this.#ended.length === 0) return;
    if (this.#pending === 0 || !lingers(this.#outbox)) return this.#resumeEnded();
    if (this.#lingersUntil !== Infinity) return;
    this.#lingersUntil = lingerEnd(this.#outbox, now);
    this.#scheduler.wakeAt(this.#lingersUntil, now);
  }

  #resumeEnded(): void {
    const ended = this.#ended;
    this.#ended = [];
    this.#lingersUntil = Infinity;
    for (const round of ended) round.resume();
  }
}

function maySend(round: Pick<Round<never, never>, "maySend">): boolean {
  return round.maySend;
}

function itemOf<I>({ item }: { readonly item: I }): I {
  return item;
}
