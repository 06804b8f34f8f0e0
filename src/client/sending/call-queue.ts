import type { Pool } from "undici";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { Fifo } from "./fifo.ts";
import { SignalGroups } from "../shared-signal.ts";
import { TIMER_MS_MAX } from "./timer.ts";

/**
 * Larger requests wait in a line of their own, so that small ones can pass them. Only they count as bytes on their way:
 * otherwise small ones that never pause would leave no room for a large one.
 */
const SMALL_BYTES_MAX = 64 * 1024;
/** Pause between two looks for calls that have waited in vain: each look passes over all that wait. */
const LOOK_MS_MIN = 10;

/** What a call needs for its next attempt. */
export interface QueueRequest {
  /** Size of the request's body. */
  readonly bytes: number;
  /** Endpoints to avoid if there is another. */
  readonly tried: ReadonlySet<Endpoint>;
  /** The call, or what it is part of, was sent before: it goes before those that were not. */
  readonly hasBegun: boolean;
  /** The call gives up when no endpoint has answered anybody for this long. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** How an attempt ended that began at `from`. `unsent`: it says nothing of how much the endpoint can do. */
export interface AttemptEnd {
  readonly from: number;
  readonly end: "answered" | "overloaded" | "silent" | "unsent";
}

/** Room for one attempt. */
export interface Place {
  readonly endpoint: Endpoint;
  readonly pool: Pool;
  /** To be called when the request is sent. @returns the present instant */
  readonly begin: () => number;
  /** To be called once. @param attempt undefined: nothing has begun */
  readonly end: (attempt?: AttemptEnd) => void;
}

/** Too many calls wait already, or no endpoint has answered anything for as long as the call may take. */
export type NoPlace = "too-many" | "silence";

interface Waiting extends QueueRequest {
  readonly since: number;
  readonly resolve: (place: Place | NoPlace) => void;
  readonly reject: (reason: unknown) => void;
  isOver: boolean;
}

/**
 * Calls wait here until an endpoint has room for them. Their own time does not pass meanwhile, because that would end
 * all calls of a burst together; they go on waiting as long as the endpoints answer anything.
 */
export class CallQueue {
  readonly #endpoints: EndpointSet;
  readonly #waitingMax: number;
  readonly #now: () => number;
  readonly #small = new Line();
  readonly #large = new Line();
  /** The line whose turn it is. */
  #next = this.#small;
  #count = 0;
  readonly #bySignal = new SignalGroups<Waiting>((waiting, reason) => {
    this.#leave(waiting);
    waiting.reject(reason);
  });
  /** Requests that were sent and have not ended. */
  #sent = 0;
  /** When the last answer came, or the first request after it was sent; undefined: no answer is due. */
  #silentSince: number | undefined;
  #look: { readonly at: number; readonly timer: ReturnType<typeof setTimeout> } | undefined;

  constructor(
    { waitingMax }: { readonly waitingMax: number },
    { endpoints, now }: { readonly endpoints: EndpointSet; readonly now: () => number },
  ) {
    this.#waitingMax = waitingMax;
    this.#endpoints = endpoints;
    this.#now = now;
  }

  /**
   * Waits for room at an endpoint.
   *
   * @throws the signal's reason
   */
  take(wish: QueueRequest): Promise<Place | NoPlace> {
    if (this.#count >= this.#waitingMax && !wish.hasBegun) return Promise.resolve("too-many");
    return new Promise((resolve, reject) => {
      const isLarge = wish.bytes > SMALL_BYTES_MAX;
      const bytes = isLarge ? wish.bytes : 0;
      const waiting = { ...wish, bytes, since: this.#now(), resolve, reject, isOver: false };
      (isLarge ? this.#large : this.#small).push(waiting);
      this.#count += 1;
      this.#admit();
      if (waiting.isOver) return;
      if (wish.signal !== undefined) this.#bySignal.add(wish.signal, waiting);
      this.#lookAt(this.#endOf(waiting));
    });
  }

  #begin(): number {
    const now = this.#now();
    this.#sent += 1;
    this.#silentSince ??= now;
    return now;
  }

  #end(endpoint: Endpoint, bytes: number, attempt: AttemptEnd | undefined): void {
    endpoint.calls.leave(1);
    endpoint.bytes.leave(bytes);
    if (attempt !== undefined) {
      const to = this.#now();
      this.#sent -= 1;
      const { from, end } = attempt;
      if (end === "answered" || end === "overloaded") {
        this.#silentSince = this.#sent === 0 ? undefined : to;
      }
      if (end !== "unsent") {
        const learnt = { from, to, ok: end === "answered" };
        endpoint.calls.learn(1, learnt);
        if (bytes > 0) endpoint.bytes.learn(bytes, learnt);
      }
    }
    this.#admit();
  }

  /** Lets calls go while there is room, small and large ones by turns. */
  #admit(): void {
    for (;;) {
      const other = this.#next === this.#small ? this.#large : this.#small;
      if (this.#admitFrom(this.#next)) this.#next = other;
      else if (!this.#admitFrom(other)) return;
    }
  }

  #admitFrom(line: Line): boolean {
    const waiting = line.first;
    const endpoint = waiting && this.#endpoints.pickFree(waiting.tried, waiting.bytes);
    if (waiting === undefined || endpoint === undefined) return false;
    endpoint.calls.enter(1);
    endpoint.bytes.enter(waiting.bytes);
    this.#leave(waiting);
    waiting.resolve({
      endpoint,
      pool: endpoint.pool,
      begin: () => this.#begin(),
      end: (ended) => this.#end(endpoint, waiting.bytes, ended),
    });
    return true;
  }

  #leave(waiting: Waiting): void {
    waiting.isOver = true;
    this.#count -= 1;
    if (waiting.signal !== undefined) this.#bySignal.delete(waiting.signal, waiting);
    if (this.#count > 0 || this.#look === undefined) return;
    clearTimeout(this.#look.timer);
    this.#look = undefined;
  }

  /** When the call gives up, unless an endpoint answers somebody before. */
  #endOf({ since, timeoutMs }: Waiting): number {
    return Math.max(since, this.#silentSince ?? this.#now()) + timeoutMs;
  }

  #lookAt(at: number): void {
    if (this.#look !== undefined && this.#look.at <= at) return;
    clearTimeout(this.#look?.timer);
    const ms = Math.min(Math.max(at - this.#now(), LOOK_MS_MIN), TIMER_MS_MAX);
    // As with a request's own timer, answers that have arrived are read first.
    const timer = setTimeout(() => setImmediate(() => this.#endVain()), ms);
    this.#look = { at, timer };
  }

  #endVain(): void {
    clearTimeout(this.#look?.timer);
    this.#look = undefined;
    const now = this.#now();
    let next = Infinity;
    for (const waiting of [...this.#small, ...this.#large]) {
      const end = this.#endOf(waiting);
      if (end > now) {
        next = Math.min(next, end);
        continue;
      }
      this.#leave(waiting);
      waiting.resolve("silence");
    }
    if (this.#count > 0) this.#lookAt(next);
  }
}

/** Calls that have begun go first. */
class Line {
  readonly #begun = new Fifo<Waiting>();
  readonly #fresh = new Fifo<Waiting>();

  push(waiting: Waiting): void {
    (waiting.hasBegun ? this.#begun : this.#fresh).push(waiting);
  }

  get first(): Waiting | undefined {
    return firstOf(this.#begun) ?? firstOf(this.#fresh);
  }

  *[Symbol.iterator](): Generator<Waiting, void, undefined> {
    for (const waiting of this.#begun) if (!waiting.isOver) yield waiting;
    for (const waiting of this.#fresh) if (!waiting.isOver) yield waiting;
  }
}

/** Removes those that have left the queue, here and nowhere else: that takes no search. */
function firstOf(calls: Fifo<Waiting>): Waiting | undefined {
  while (calls.first?.isOver === true) calls.shift();
  return calls.first;
}
