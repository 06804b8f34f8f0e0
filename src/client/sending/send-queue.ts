import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import { TurnoverMap } from "../../core/limits/turnover-map.ts";
import type { Endpoint, EndpointSet } from "../endpoints/endpoints.ts";
import type { Router } from "../endpoints/router.ts";
import { clearTimeout, nextTick, setImmediate, setRealTimeout } from "../timer.ts";
import type { AttemptEnd, Reservation } from "./attempt.ts";
import type { Call } from "./call.ts";
import { LinkedList, type Linked } from "./linked-list.ts";
import type { Outage } from "./outage.ts";
import { Progress } from "./progress.ts";
import { NO_ENDPOINTS } from "./retries.ts";
import type { Ticket } from "./ticket.ts";
import { Waitlist } from "./waitlist.ts";

/**
 * Larger requests have their own queue, so that small ones can overtake them. Only they count towards the bytes in
 * flight; otherwise a steady stream of small requests would starve a large one.
 */
export const SMALL_BYTES_MAX = 64 * 1024;
/** Even if JSON escapes every character, the request stays below the 1 MiB that the supplied proxies can retry. */
export const BATCH_BYTES_MAX = 128 * 1024;
/** Fewer calls gain too little from a batch to wait for each other, unless the client is busy. */
const BATCH_CALLS_MIN = { usual: 4, busy: 2 };
/** The calls in progress are spread over this many batches, so that the client and the nodes work in parallel. */
const BATCHES_IN_FLIGHT = 3;
/** The range of the batch size that this aims for. A batch costs a message per node, so more nodes need larger ones. */
const TARGET_CALLS = { min: 32, max: 128, maxPerEndpoint: 32 };
/**
 * With this many calls in flight, new calls are collected for a whole turn of the event loop instead of one tick.
 * Otherwise callers that were once served by single requests would never meet in a batch again.
 */
const WHOLE_TURN_CALLS = 16;
/** With this many calls in progress per endpoint, writes that have a proposer or sequencer are batched by it. */
const CALLS_PER_PROPOSER_MIN = 32;
/** With this many calls in progress, the client is busy, and its calls linger for fuller batches. */
const BUSY_CALLS = 128;
/** Two requests in flight keep the nodes working meanwhile. A slow key or a distant node costs at most `msMax`. */
const LINGER = { requestsMin: 2, msMax: 20 };
/**
 * With `ordered: false`: limit on a key's writes in batches. A sequencer serves a `siblings` key's writes one by one, and
 * a `strong` key's eight at a time, so a burst must wait in the client, where its timeouts do not run.
 */
const KEY_WRITES_MAX = { serial: 4, concurrent: 32 };

/** The waiting calls that may share a request. A call that needs its own has a group to itself. */
class Group implements Linked<Group> {
  readonly tickets = new LinkedList<Ticket>();
  readonly name: string | undefined;
  readonly queue: LinkedList<Group>;
  /** It has only the keys of one proposer. */
  readonly isForProposer: boolean;
  /** Its batches in flight. */
  requests = 0;
  isListed = false;
  timer: ReturnType<typeof setTimeout> | undefined;
  previous: Group | undefined;
  next: Group | undefined;

  constructor(name: string | undefined, queue: LinkedList<Group>, isForProposer = false) {
    this.name = name;
    this.queue = queue;
    this.isForProposer = isForProposer;
  }
}

/** Calls that have already sent a request go first. */
type Queues = Readonly<Record<"begun" | "fresh", LinkedList<Group>>>;

interface QueueModules {
  readonly endpoints: EndpointSet;
  readonly router: Router;
  readonly outage: Outage;
  readonly now: () => number;
  /** How many calls wait for their turns. */
  readonly waitingInOrder: () => number;
  /** Makes one request for these calls, and ends the reservation. */
  readonly send: (tickets: readonly Ticket[], reservation: Reservation) => void;
  /** The call has timed out in the queue. Must {@link SendQueue.remove} it. */
  readonly expire: (ticket: Ticket) => void;
}

/**
 * The calls of one site that have their turn, and wait for the end of the tick or for capacity at an endpoint. Waiting
 * does not count towards a call's timeout, or all calls of a burst would time out together. They keep waiting as long
 * as there is {@link Progress}. The groups take turns, one request each.
 */
export class SendQueue {
  /** The time of the last progress, or of the first request after it; undefined if no response is due. */
  stalledSince: number | undefined;
  servedAt = -Infinity;
  readonly #modules: QueueModules;
  readonly #progress = new Progress();
  readonly #waiting: Waitlist<Ticket>;
  readonly #small: Queues = { begun: new LinkedList(), fresh: new LinkedList() };
  readonly #large: Queues = { begun: new LinkedList(), fresh: new LinkedList() };
  /** The queues that are served next. */
  #next = this.#small;
  readonly #groups = new TurnoverMap<string, Group>();
  readonly #lingering = new Set<Group>();
  /** Only with `ordered: false`. */
  readonly #writesByKey: Map<string, number> | undefined;
  #isDeferred = false;
  #requestsInFlight = 0;
  #callsInFlight = 0;

  constructor({ ordered }: { readonly ordered: boolean }, modules: QueueModules) {
    this.#modules = modules;
    this.#writesByKey = ordered ? undefined : new Map();
    this.#waiting = new Waitlist({
      now: modules.now,
      deadlineOf: ({ begunAt, queuedAt, timeoutMs }, now) =>
        (begunAt ?? Math.max(queuedAt, this.stalledSince ?? now)) + timeoutMs,
      expire: modules.expire,
    });
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Only a first attempt shares a request with the calls on other keys. */
  add(ticket: Ticket, { isAlone }: { readonly isAlone: boolean }): void {
    const { begunAt, call } = ticket;
    const name = isAlone || begunAt !== undefined ? undefined : call.batchable?.group;
    this.#waiting.add(ticket, (begunAt ?? ticket.queuedAt) + call.timeoutMs);
    this.#join(ticket, name === undefined ? this.#ownGroup(ticket) : this.#groupOf(name, call));
    this.#defer();
  }

  remove(ticket: Ticket): void {
    this.#review(this.#leave(ticket));
  }

  /** Sends all that has capacity now, without waiting for the end of the tick or for fuller batches. */
  flush(): void {
    for (const group of this.#lingering) this.#list(group);
    this.dispatch();
  }

  /** Sends requests while there is capacity, alternating between small and large ones. */
  dispatch(): void {
    for (;;) {
      const other = this.#next === this.#small ? this.#large : this.#small;
      if (this.#sendFrom(this.#next)) this.#next = other;
      else if (!this.#sendFrom(other)) return;
    }
  }

  #ownGroup({ call, begunAt }: Ticket): Group {
    const queues = largeBytesOf(call) > 0 ? this.#large : this.#small;
    return new Group(undefined, begunAt === undefined ? queues.fresh : queues.begun);
  }

  #groupOf(common: string, { method, target }: Call<unknown>): Group {
    const { endpoints, router } = this.#modules;
    // A few calls are cheaper in one batch, although its coordinator forwards most of them.
    const isBusy = this.size + this.#callsInFlight >= CALLS_PER_PROPOSER_MIN * endpoints.all.length;
    const proposer = isBusy && method !== "GET" ? router.proposerOf(target) : undefined;
    const isForProposer = proposer?.batching.allows("writes") === true;
    const name = isForProposer ? `${common} ${proposer.url}` : common;
    let group = this.#groups.get(name);
    if (group === undefined) {
      group = new Group(name, this.#small.fresh, isForProposer);
      this.#groups.set(name, group);
    }
    return group;
  }

  #join(ticket: Ticket, group: Group): void {
    ticket.group = group;
    group.tickets.push(ticket);
    if (!group.isListed) this.#review(group);
  }

  #leave(ticket: Ticket): Group {
    const group = ticket.group as Group;
    group.tickets.remove(ticket);
    this.#waiting.delete(ticket);
    return group;
  }

  /** Lists the group for sending, lets it linger, or forgets it. */
  #review(group: Group): void {
    const { tickets, requests, name } = group;
    if (tickets.size === 0) {
      this.#unlist(group);
      if (requests === 0 && name !== undefined) this.#groups.delete(name);
      return;
    }
    if (!this.#lingers(group)) this.#list(group);
    else if (!group.isListed && group.timer === undefined) {
      this.#lingering.add(group);
      group.timer = setRealTimeout(() => {
        this.#list(group);
        this.dispatch();
      }, LINGER.msMax);
    }
  }

  /**
   * As in Nagle's algorithm, a group that has a batch in flight waits until its next one is full. The callers of one
   * response go on to read, and to write to all proposers, so otherwise each batch would be a fraction of the last.
   */
  #lingers({ requests, tickets, isForProposer }: Group): boolean {
    if (requests === 0) return false;
    if (isForProposer) return tickets.size < TARGET_CALLS.max;
    const isBusy = this.#inProgress >= BUSY_CALLS && this.#requestsInFlight >= LINGER.requestsMin;
    return isBusy && tickets.size < this.#targetCalls;
  }

  get #inProgress(): number {
    return this.#modules.waitingInOrder() + this.size + this.#callsInFlight;
  }

  get #targetCalls(): number {
    const { min, max, maxPerEndpoint } = TARGET_CALLS;
    const share = Math.max(Math.floor(this.#inProgress / BATCHES_IN_FLIGHT), min);
    return Math.min(share, Math.max(max, this.#modules.endpoints.all.length * maxPerEndpoint));
  }

  #list(group: Group): void {
    if (group.isListed) return;
    this.#unlist(group);
    group.queue.push(group);
    group.isListed = true;
  }

  #unlist(group: Group): void {
    if (group.isListed) group.queue.remove(group);
    group.isListed = false;
    if (group.timer === undefined) return;
    clearTimeout(group.timer);
    group.timer = undefined;
    this.#lingering.delete(group);
  }

  #defer(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    if (this.#callsInFlight < WHOLE_TURN_CALLS) nextTick(this.#dispatchDeferred);
    else setImmediate(this.#dispatchDeferred);
  }

  readonly #dispatchDeferred = (): void => {
    this.#isDeferred = false;
    this.dispatch();
  };

  #sendFrom({ begun, fresh }: Queues): boolean {
    const { endpoints, router, outage, send } = this.#modules;
    const group = begun.first ?? (outage.admitsNewCalls ? fresh.first : undefined);
    const first = group?.tickets.first;
    if (group === undefined || first === undefined) return false;
    const { call } = first;
    const bytes = largeBytesOf(call);
    const tried = first.hasRetries ? first.retries.tried : NO_ENDPOINTS;
    const endpoint = endpoints.pickFree(tried, bytes, () => router.preferred(call));
    if (endpoint === undefined) return false;
    const tickets = this.#take(group, first, this.#batchSize(group, call, endpoint));
    const reservation = this.#reserve(endpoint, group, tickets);
    this.#unlist(group);
    this.#review(group);
    send(tickets, reservation);
    return true;
  }

  /** Divides the waiting calls evenly, so that no small remainder is left. */
  #batchSize({ tickets: { size } }: Group, call: Call<unknown>, endpoint: Endpoint): number {
    const min = BATCH_CALLS_MIN[this.#inProgress >= BUSY_CALLS ? "busy" : "usual"];
    // An endpoint that has failed gets single calls until it has served one.
    if (size < min || endpoint.cooldownMs > 0) return 1;
    if (!endpoint.batching.allows(call.method === "GET" ? "reads" : "writes")) return 1;
    const even = Math.ceil(size / Math.max(1, Math.round(size / this.#targetCalls)));
    const calls = Math.min(even, BATCH_ITEMS_MAX, endpoint.calls.available);
    return calls < min ? 1 : calls;
  }

  #take(group: Group, first: Ticket, callsMax: number): readonly Ticket[] {
    const tickets = [first];
    let bytes = first.call.batchable?.bytes ?? 0;
    this.#leave(first);
    for (let next = group.tickets.first; next && tickets.length < callsMax;) {
      bytes += next.call.batchable?.bytes ?? 0;
      if (bytes > BATCH_BYTES_MAX) break;
      if (this.#admitsWrite(next.call)) {
        this.#leave(next);
        tickets.push(next);
      } else {
        group.tickets.remove(next);
        this.#join(next, this.#ownGroup(next));
      }
      next = group.tickets.first;
    }
    return tickets;
  }

  #admitsWrite({ method, target, batchable }: Call<unknown>): boolean {
    if (this.#writesByKey === undefined || method === "GET") return true;
    const key = batchable?.key ?? "";
    const count = this.#writesByKey.get(key) ?? 0;
    if (count >= KEY_WRITES_MAX[this.#modules.router.keyWritesOf(target)]) return false;
    this.#writesByKey.set(key, count + 1);
    return true;
  }

  #releaseWrites(tickets: readonly Ticket[], writesByKey: Map<string, number>): void {
    for (const { call } of tickets.slice(1)) {
      const key = call.batchable?.key ?? "";
      const count = writesByKey.get(key) ?? 0;
      if (count > 1) writesByKey.set(key, count - 1);
      else writesByKey.delete(key);
    }
  }

  #reserve(endpoint: Endpoint, group: Group, tickets: readonly Ticket[]): Reservation {
    const { call } = tickets[0] as Ticket;
    const [calls, bytes] = [tickets.length, largeBytesOf(call)];
    const isBatch = calls > 1 || group.isForProposer;
    this.#callsInFlight += calls;
    endpoint.requests.enter(1);
    endpoint.calls.enter(calls);
    endpoint.bytes.enter(bytes);
    if (isBatch) group.requests += 1;
    const end = (attempt?: AttemptEnd): void => {
      this.#callsInFlight -= calls;
      endpoint.requests.leave(1);
      endpoint.calls.leave(calls);
      endpoint.bytes.leave(bytes);
      if (attempt !== undefined) this.#observe(endpoint, { calls, bytes }, attempt);
      if (this.#writesByKey && call.method !== "GET")
        this.#releaseWrites(tickets, this.#writesByKey);
      if (isBatch) {
        group.requests -= 1;
        this.#review(group);
      }
      // Deferred, so that the callers of this response can join the next batch.
      if (this.size > 0) this.#defer();
    };
    return { endpoint, begin: this.#begin, end };
  }

  readonly #begin = (): number => {
    const now = this.#modules.now();
    this.#requestsInFlight += 1;
    this.stalledSince ??= now;
    return now;
  };

  #observe(
    endpoint: Endpoint,
    { calls, bytes }: Readonly<Record<"calls" | "bytes", number>>,
    { from, end, outcomes }: AttemptEnd,
  ): void {
    const to = this.#modules.now();
    this.#requestsInFlight -= 1;
    if (outcomes !== undefined && this.#progress.observe(outcomes)) {
      this.servedAt = to;
      this.stalledSince = this.#requestsInFlight === 0 ? undefined : to;
    }
    if (end === "unsent") return;
    const sample = { from, to, ok: end === "responded" };
    endpoint.requests.observe(1, sample);
    endpoint.calls.observe(calls, sample);
    if (bytes > 0) endpoint.bytes.observe(bytes, sample);
  }
}

/** The size of a large request's body, otherwise 0. */
function largeBytesOf({ bytes, body }: Call<unknown>): number {
  const size = bytes ?? body?.length ?? 0;
  return size > SMALL_BYTES_MAX ? size : 0;
}
