import type { Pool } from "undici";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { Fifo } from "./fifo.ts";
import { SignalGroups } from "../shared-signal.ts";
import { TIMER_MS_MAX } from "./timer.ts";

/**
 * Larger requests have their own queue, so that small ones can overtake them. Only they count towards the bytes in
 * flight; otherwise a steady stream of small requests would starve a large one.
 */
const SMALL_BYTES_MAX = 64 * 1024;
/** Minimum interval between sweeps for timed-out calls, because each sweep visits every queued call. */
const SWEEP_MS_MIN = 10;

/** What a call needs for its next attempt. */
export interface QueueRequest {
  /** Size of the request's body. */
  readonly bytes: number;
  /** Endpoints to avoid if there is another. */
  readonly tried: ReadonlySet<Endpoint>;
  /** The call, or the update it belongs to, has sent a request before. It goes ahead of new calls. */
  readonly hasBegun: boolean;
  /** The call fails if no endpoint has responded to any request for this long. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** How an attempt that started at `from` ended. `unsent` says nothing about the endpoint's capacity. */
export interface AttemptEnd {
  readonly from: number;
  readonly end: "responded" | "overloaded" | "silent" | "unsent";
}

/** Capacity reserved at an endpoint for one attempt. */
export interface Reservation {
  readonly endpoint: Endpoint;
  readonly pool: Pool;
  /**
   * Call it when the request is sent.
   * @returns the current time
   */
  readonly begin: () => number;
  /**
   * Releases the capacity; call it once.
   * @param attempt undefined if `begin` was never called
   */
  readonly end: (attempt?: AttemptEnd) => void;
}

/** The queue is full, or no endpoint has responded for the length of the call's timeout. */
export type AdmissionFailure = "too-many" | "silence";

interface Waiting extends QueueRequest {
  readonly since: number;
  readonly resolve: (reservation: Reservation | AdmissionFailure) => void;
  readonly reject: (reason: unknown) => void;
  isOver: boolean;
}

/**
 * The client's admission queue: calls wait here until an endpoint has capacity. Waiting does not count towards a call's
 * timeout, or all calls of a burst would time out together. They keep waiting as long as any endpoint responds.
 */
export class CallQueue {
  readonly #endpoints: EndpointSet;
  readonly #waitingMax: number;
  readonly #now: () => number;
  readonly #small = new Lane();
  readonly #large = new Lane();
  /** The queue that is served next. */
  #next = this.#small;
  #count = 0;
  readonly #bySignal = new SignalGroups<Waiting>((waiting, reason) => {
    this.#leave(waiting);
    waiting.reject(reason);
  });
  /** The number of requests in flight. */
  #sent = 0;
  /** The time of the last response, or of the first request after it; undefined if no response is due. */
  #silentSince: number | undefined;
  #sweep: { readonly at: number; readonly timer: ReturnType<typeof setTimeout> } | undefined;

  constructor(
    { waitingMax }: { readonly waitingMax: number },
    { endpoints, now }: { readonly endpoints: EndpointSet; readonly now: () => number },
  ) {
    this.#waitingMax = waitingMax;
    this.#endpoints = endpoints;
    this.#now = now;
  }

  /**
   * Waits for capacity at an endpoint.
   * @throws the signal's reason
   */
  take(request: QueueRequest): Promise<Reservation | AdmissionFailure> {
    if (this.#count >= this.#waitingMax && !request.hasBegun) return Promise.resolve("too-many");
    return new Promise((resolve, reject) => {
      const isLarge = request.bytes > SMALL_BYTES_MAX;
      const bytes = isLarge ? request.bytes : 0;
      const waiting = { ...request, bytes, since: this.#now(), resolve, reject, isOver: false };
      (isLarge ? this.#large : this.#small).push(waiting);
      this.#count += 1;
      this.#admit();
      if (waiting.isOver) return;
      if (request.signal !== undefined) this.#bySignal.add(request.signal, waiting);
      this.#scheduleSweep(this.#endOf(waiting));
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
      if (end === "responded" || end === "overloaded") {
        this.#silentSince = this.#sent === 0 ? undefined : to;
      }
      if (end !== "unsent") {
        const sample = { from, to, ok: end === "responded" };
        endpoint.calls.observe(1, sample);
        if (bytes > 0) endpoint.bytes.observe(bytes, sample);
      }
    }
    this.#admit();
  }

  /** Admits calls while there is capacity, alternating between small and large ones. */
  #admit(): void {
    for (;;) {
      const other = this.#next === this.#small ? this.#large : this.#small;
      if (this.#admitFrom(this.#next)) this.#next = other;
      else if (!this.#admitFrom(other)) return;
    }
  }

  #admitFrom(lane: Lane): boolean {
    const waiting = lane.first;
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
    if (this.#count > 0 || this.#sweep === undefined) return;
    clearTimeout(this.#sweep.timer);
    this.#sweep = undefined;
  }

  /** When the call times out, unless an endpoint responds to any request before then. */
  #endOf({ since, timeoutMs }: Waiting): number {
    return Math.max(since, this.#silentSince ?? this.#now()) + timeoutMs;
  }

  #scheduleSweep(at: number): void {
    if (this.#sweep !== undefined && this.#sweep.at <= at) return;
    clearTimeout(this.#sweep?.timer);
    const ms = Math.min(Math.max(at - this.#now(), SWEEP_MS_MIN), TIMER_MS_MAX);
    // `setImmediate` lets Node.js read responses that have already arrived, as with a request's own timer.
    const timer = setTimeout(() => setImmediate(() => this.#expire()), ms);
    this.#sweep = { at, timer };
  }

  #expire(): void {
    clearTimeout(this.#sweep?.timer);
    this.#sweep = undefined;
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
    if (this.#count > 0) this.#scheduleSweep(next);
  }
}

/** A queue in which calls that have already sent a request go first. */
class Lane {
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

/** Finished calls are removed lazily, when they reach the front, which avoids a search. */
function firstOf(calls: Fifo<Waiting>): Waiting | undefined {
  while (calls.first?.isOver === true) calls.shift();
  return calls.first;
}
