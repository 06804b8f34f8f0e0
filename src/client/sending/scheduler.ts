import { KvError } from "../../core/errors.ts";
import type { EndpointSet } from "../endpoints/endpoints.ts";
import { SignalGroups } from "../shared-signal.ts";
import { AbandonedWrites } from "./abandoned-writes.ts";
import type { Attempt, CallContext, Reservation } from "./attempt.ts";
import { attemptInBatch } from "./batch-attempt.ts";
import { discountWait, isWrite, type Call, type KeyUse, type Performed } from "./call.ts";
import { mergedErrors, mergedResults, valueBytesOf } from "./merging.ts";
import { CallOrder, overloaded } from "./order/call-order.ts";
import type { Place } from "./order/lane.ts";
import { addFollowers, needsOwnRequest, timeWrites } from "./request-plan.ts";
import { SendQueue } from "./send-queue.ts";
import { attemptAlone, unsentFailure } from "./single-attempt.ts";
import { Sites } from "./sites.ts";
import { Ticket, type MergedCalls, type TicketEvents } from "./ticket.ts";

/** Ends a call whose caller has got the reason of its signal. */
const ABORTED = new Error("the call was aborted");

/**
 * Owns each call from its arrival to its end. The methods below are its steps, in their order.
 *
 *     submit ─▶ CallOrder ─▶ #start ─▶ #route ─▶ SendQueue ─▶ #send ─▶ #conclude ─▶ #succeed or #fail ─▶ #end
 *               its turn                  ▲      capacity       ▲          │
 *                  │                      └──────── retry ──────│──────────┘
 *                  └──── the calls behind it: merged, or a run ─┘
 *
 * A step that need not wait is a plain function, because every queued call would pay for another promise.
 */
export class Scheduler {
  readonly order: CallOrder;
  readonly abandoned: AbandonedWrites;
  readonly #first: CallContext;
  readonly #sites: Sites | undefined;
  readonly #queues = new Map<EndpointSet, SendQueue>();
  readonly #onIdle: () => void;
  #unanswered = 0;
  /** What the errors of refused calls are made from. Creating it for each would cost another stack trace. */
  readonly #fullError: KvError;
  readonly #bySignal = new SignalGroups<Ticket>((ticket, reason) => this.#abort(ticket, reason));
  readonly #events: TicketEvents = {
    onTurn: (ticket) => this.#resumeAfterOrder(ticket),
    onStall: (ticket, error) => this.#fail(ticket, ticket.retries.failure(error)),
  };

  /** @param onIdle called when it has become {@link isIdle} */
  constructor(sites: readonly CallContext[], onIdle: () => void) {
    this.#first = sites[0] as CallContext;
    this.#sites = sites.length > 1 ? new Sites(sites) : undefined;
    this.#onIdle = onIdle;
    const { limits, modules } = this.#first;
    this.#fullError = overloaded(limits.waitingMax);
    this.order = new CallOrder(limits, { ...modules, stalledSince: this.stalledSince });
    this.abandoned = new AbandonedWrites({
      ...modules,
      perform: (call) => this.#performUnordered(call),
    });
    for (const site of sites) {
      const queue = new SendQueue(limits, {
        ...site,
        now: modules.now,
        waitingInOrder: () => this.order.waiting,
        send: (tickets, reservation) => void this.#send(tickets, reservation),
        expire: (ticket) => this.#fail(ticket, unsentFailure(ticket, "stalled")),
      });
      this.#queues.set(site.endpoints, queue);
    }
  }

  /** Step 1: takes the call's place on its keys and in its session. */
  submit<T>(call: Call<T>, keys: readonly KeyUse[]): Promise<Performed<T>> {
    const { signal, session } = call;
    // Also here, because a call that travels in a run is sent before its turn.
    const usable = this.#underUsableId(call, keys);
    const ticket = new Ticket(usable, keys, this.#first, this.#sites?.of(call), this.#events);
    const result = ticket.result as Promise<Performed<T>>;
    this.#unanswered += 1;
    if (signal?.aborted === true) this.#fail(ticket, signal.reason);
    else if (this.#isFullFor(ticket)) this.#fail(ticket, ticket.retries.failure(this.#fullError));
    if (ticket.stage === "ended") return result;
    if (signal !== undefined) this.#bySignal.add(signal, ticket);
    this.#first.budget.earn();
    if (keys.length > 0 || session !== undefined) {
      const place = (ticket.place = this.order.newPlace(ticket));
      for (const { path, access } of keys) this.order.claim(place, path, access);
      if (session !== undefined) this.order.claim(place, session, isWrite(call) ? "write" : "read");
      if (!this.order.enter(place)) return result;
    }
    this.#start(ticket);
    return result;
  }

  /** Every caller has got its result or its error. */
  get isIdle(): boolean {
    return this.#unanswered === 0;
  }

  /** Sends the calls that an outage has held back. */
  resume(): void {
    for (const queue of this.#queues.values()) queue.dispatch();
  }

  /** Since when no site has served a request; undefined if no response is due. */
  readonly stalledSince = (): number | undefined => {
    const queues = [...this.#queues.values()];
    // A site that has failed may get no further requests.
    const servedAt = Math.max(...queues.map((queue) => queue.servedAt));
    return queues.map((queue) => queue.stalledSince).find((at) => (at ?? NaN) >= servedAt);
  };

  /** Whether `waitingMax` calls wait. Those that only wait for a fuller batch are sent instead. */
  isFull(): boolean {
    const { waitingMax } = this.#first.limits;
    if (this.#waiting < waitingMax) return false;
    for (const queue of this.#queues.values()) queue.flush();
    return this.#waiting >= waitingMax;
  }

  /** An update or a transaction is admitted as a whole. */
  #isFullFor({ call, begunAt }: Ticket): boolean {
    return begunAt === undefined && !call.sharedStart && !call.isLongPoll && this.isFull();
  }

  get #waiting(): number {
    let count = this.order.waiting;
    for (const { size } of this.#queues.values()) count += size;
    return count;
  }

  #resumeAfterOrder(ticket: Ticket): void {
    const { sharedStart } = ticket.call;
    if (sharedStart)
      discountWait(sharedStart, this.#first.modules.now() - (ticket.place as Place).since);
    this.#start(ticket);
  }

  /** Step 2: the call has its turn. */
  #start(ticket: Ticket): void {
    const { carried, call } = ticket;
    ticket.stage = "busy";
    ticket.carried = undefined;
    if (carried !== undefined) return this.#conclude(ticket, carried);
    ticket.call = this.#underUsableId(call, ticket.keys);
    if (call.session === undefined) return this.#route(ticket);
    // Other clients may use the session too.
    void call.session.inTurn(() => {
      const ended = new Promise<void>((resolve) => (ticket.onEnd = resolve));
      this.#route(ticket);
      return ended;
    });
  }

  /** The application may retry a write that the client has cancelled. */
  #underUsableId(call: Call<unknown>, keys: readonly KeyUse[]): Call<unknown> {
    const writeId = this.abandoned.substituteFor(keys, call.writeId);
    return writeId === undefined ? call : { ...call, writeId, batchable: undefined };
  }

  /** Step 3: settles the abandoned writes of the call's keys, finds the site of its next attempt, and queues it there. */
  #route(ticket: Ticket): void {
    const site = this.abandoned.precede(ticket.keys) ? undefined : this.#readySite(ticket);
    if (site === undefined) void this.#routeLater(ticket, undefined);
    else this.#enqueue(ticket, site);
  }

  /** @param failed the attempt after which to pause */
  async #routeLater(ticket: Ticket, failed: Attempt<unknown> | undefined): Promise<void> {
    const { call, keys, bucketSite } = ticket;
    try {
      if (failed !== undefined) await ticket.retries.pauseAfter(failed);
      call.signal?.throwIfAborted();
      if (this.abandoned.precede(keys)) {
        const next = { writeIds: [call.writeId], timeoutMs: call.timeoutMs };
        await this.abandoned.settle(keys, next).catch((error: KvError) => {
          throw ticket.retries.failure(error);
        });
      }
      let site = this.#readySite(ticket);
      if (site === undefined) {
        site = bucketSite
          ? (bucketSite.current ?? (await ticket.retries.awaitSite(bucketSite)))
          : this.#first;
        if (!site.cluster.isMade) await site.cluster.wait(call.timeoutMs, call.signal);
        if (this.#isFullFor(ticket)) throw ticket.retries.failure(this.#fullError);
      }
      this.#enqueue(ticket, site);
    } catch (error) {
      this.#fail(ticket, error);
    }
  }

  /** @returns undefined until the call's bucket has a site, and the client has chosen the cluster there */
  #readySite({ bucketSite }: Ticket): CallContext | undefined {
    bucketSite?.poll();
    const site = bucketSite ? bucketSite.current : this.#first;
    return site?.cluster.isMade === true ? site : undefined;
  }

  #enqueue(ticket: Ticket, site: CallContext): void {
    // In a promise job, because a long lane of calls with the same signal would overflow the stack.
    if (ticket.isUnwanted) return void Promise.resolve().then(() => this.#fail(ticket, ABORTED));
    const { endpoints, modules } = site;
    ticket.site = site;
    ticket.queuedAt = modules.now();
    if (ticket.hasRetries) ticket.retries.useSite(site);
    if (ticket.call.isLongPoll === true) {
      // Long polls have their own connection pools.
      const endpoint = endpoints.pick(ticket.retries.tried);
      return void this.#send([ticket], { endpoint, begin: modules.now, end: () => {} });
    }
    ticket.stage = "queued";
    this.#queueOf(ticket).add(ticket, { isAlone: needsOwnRequest(ticket) });
  }

  #queueOf({ site }: Ticket): SendQueue {
    return this.#queues.get(site.endpoints) as SendQueue;
  }

  /** Step 4: makes one request, for these calls and for those that wait behind them. */
  async #send(taken: readonly Ticket[], reservation: Reservation): Promise<void> {
    for (const ticket of taken) ticket.stage = "busy";
    if (taken.some(({ bucketSite, site }) => bucketSite && bucketSite.current !== site)) {
      reservation.end();
      for (const ticket of taken) this.#route(ticket);
      return;
    }
    const tickets = addFollowers(taken, reservation.endpoint, this.order);
    const first = tickets[0] as Ticket;
    const followers = tickets.slice(taken.length);
    // The others commute with the calls before them, and need not wait for their turns.
    const carried = followers.filter(({ place }) => place?.state === "sent");
    for (const ticket of followers) if (ticket.place?.state !== "sent") ticket.stage = "busy";
    let attempts: readonly Attempt<unknown>[];
    try {
      attempts =
        tickets.length === 1
          ? [await attemptAlone(first, reservation)]
          : await attemptInBatch(tickets, { reservation, needsOrder: carried.length > 0 });
    } catch (error) {
      for (const ticket of tickets.toReversed()) this.#fail(ticket, error);
      return;
    }
    timeWrites(taken, carried, this.#first.modules.now() - (attempts[0]?.sentAt ?? 0));
    // These conclude in their turns, of which the first comes when the call before them has ended.
    const running = tickets.length - carried.length;
    for (const [at, ticket] of carried.entries()) ticket.carried = attempts[running + at];
    for (let at = 0; at < running; at++)
      this.#conclude(tickets[at] as Ticket, attempts[at] as Attempt<unknown>);
  }

  /** Step 5: ends the call, or retries it. */
  #conclude(ticket: Ticket, attempt: Attempt<unknown>): void {
    ticket.onAbort = undefined;
    const performed = ticket.performedIn(attempt);
    if (performed !== undefined) this.#succeed(ticket, performed);
    else void this.#routeLater(ticket, attempt);
  }

  #succeed(ticket: Ticket, performed: Performed<unknown>): void {
    const { merged, call, place, keys } = ticket;
    // A touch that finds no value leaves no write id, so its delayed attempt could still renew a later one.
    if (call.method === "PATCH" && ticket.hasUnknownAttempt) this.#abandon(ticket);
    else for (const { path } of keys) this.abandoned.remove(path, call.writeId);
    const lane = place?.claims[0]?.lane;
    if (lane?.hasWaiting === true && call.mergeable?.op === "put")
      lane.acceptedBytes = Math.max(lane.acceptedBytes, valueBytesOf(call));
    if (merged === undefined) {
      this.#answer(ticket, performed);
      return this.#end(ticket);
    }
    const values = mergedResults(merged, performed.value);
    for (const [at, member] of merged.members.entries()) {
      if (values !== undefined) this.#answer(member, { ...performed, value: values[at] });
      else if (member === merged.last) this.#answer(member, performed);
    }
    this.#unmerge(ticket, merged);
  }

  #fail(ticket: Ticket, error: unknown): void {
    const { merged } = ticket;
    if (ticket.stage === "queued") this.#queueOf(ticket).remove(ticket);
    if (ticket.hasUnknownAttempt) this.#abandon(ticket);
    if (merged === undefined) {
      this.#reject(ticket, ticket.isAborted ? ticket.original.signal?.reason : error);
      return this.#end(ticket, error);
    }
    const errors = error instanceof KvError ? mergedErrors(merged, error) : undefined;
    for (const [at, member] of merged.members.entries()) {
      const its = errors === undefined ? error : errors[at];
      if (its !== undefined && its !== ABORTED) this.#reject(member, its);
    }
    this.#unmerge(ticket, merged, error);
  }

  #abandon({ call, keys, begunAt: sentAt = 0 }: Ticket): void {
    const { writeId } = call;
    if (writeId === undefined) return call.onAbandoned?.(sentAt);
    const again = { ...call, isRetry: true, session: undefined, sharedStart: undefined };
    const repeat = (timeoutMs: number) => this.#performUnordered({ ...again, timeoutMs });
    for (const key of keys) this.abandoned.add(key, { writeId, sentAt, repeat });
  }

  /** Ends the members that have their answers. The others take their turns as if they had never been merged. */
  #unmerge(first: Ticket, { members }: MergedCalls, error?: unknown): void {
    for (const member of members.slice(1)) {
      member.mergedInto = undefined;
      if (member.isAnswered) this.#end(member);
      else this.order.wait(member.place as Place);
    }
    if (first.isAnswered) return this.#end(first, error);
    first.stage = "busy";
    first.merge(undefined);
    this.#route(first);
  }

  #abort(ticket: Ticket, reason: unknown): void {
    if (ticket.original.finishesAttempt !== true || ticket.stage !== "busy")
      this.#reject(ticket, reason);
    ticket.onAbort?.();
    const first = ticket.mergedInto ?? ticket;
    const isWaiting = first.stage === "queued" || first.place?.state === "waiting";
    if (isWaiting && first.isUnwanted) this.#fail(first, ABORTED);
  }

  #answer(ticket: Ticket, performed: Performed<unknown>): void {
    if (ticket.isAborted) this.#reject(ticket, ticket.original.signal?.reason);
    else if (this.#markAnswered(ticket)) ticket.resolve(performed);
  }

  #reject(ticket: Ticket, error: unknown): void {
    if (this.#markAnswered(ticket)) ticket.reject(error);
  }

  #markAnswered(ticket: Ticket): boolean {
    if (ticket.isAnswered) return false;
    ticket.isAnswered = true;
    if (ticket.original.signal !== undefined) this.#bySignal.delete(ticket.original.signal, ticket);
    this.#unanswered -= 1;
    if (this.#unanswered === 0) this.#onIdle();
    return true;
  }

  /** Step 6: gives the next calls their turns. */
  #end(ticket: Ticket, error?: unknown): void {
    ticket.stage = "ended";
    ticket.onEnd?.();
    if (ticket.place !== undefined) this.order.leave(ticket.place, error);
  }

  #performUnordered(call: Call<unknown>): Promise<unknown> {
    return this.submit({ ...call, signal: undefined, batchable: undefined }, []);
  }
}
