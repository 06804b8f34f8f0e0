import type { KvError } from "../../core/errors.ts";
import type { Attempt, BucketSite, CallContext } from "./attempt.ts";
import { isWrite, type Call, type KeyUse, type Performed } from "./call.ts";
import type { Linked } from "./linked-list.ts";
import type { Place } from "./order/lane.ts";
import type { Waiter } from "./order/position.ts";
import { Retries } from "./retries.ts";

/** What a ticket reports to its scheduler. */
export interface TicketEvents {
  onTurn(ticket: Ticket): void;
  onStall(ticket: Ticket, error: KvError): void;
}

/** The calls that one put stands for, in their order, and the put among them that is sent. */
export interface MergedCalls {
  readonly members: readonly Ticket[];
  readonly last: Ticket;
}

/** The state of one call, from its arrival until its last response. */
export class Ticket implements Linked<Ticket>, Waiter {
  /** As the application made it. */
  readonly original: Call<unknown>;
  /** What is sent: mostly `original`, or else the last of the puts that are merged with it. */
  call: Call<unknown>;
  /** None if the call is outside the order. */
  readonly keys: readonly KeyUse[];
  readonly bucketSite: BucketSite | undefined;
  site: CallContext;
  /** undefined if it has neither keys nor a session. */
  place: Place | undefined;
  /** `busy`: in flight, pausing for a retry, or waiting for its site. */
  stage: "ordering" | "queued" | "busy" | "ended" = "ordering";
  resolve!: (performed: Performed<unknown>) => void;
  reject!: (reason: unknown) => void;
  readonly result: Promise<Performed<unknown>> = new Promise((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
  /** Its caller has got the result or the error. After an abort, its request may go on. */
  isAnswered = false;
  /** When it last joined the send queue, and its group there. */
  queuedAt = 0;
  group: unknown;
  waitlistEntry: unknown;
  previous: Ticket | undefined;
  next: Ticket | undefined;
  /** Of merged calls, the first has `merged` and sends, and the others have `mergedInto`. */
  merged: MergedCalls | undefined;
  mergedInto: Ticket | undefined;
  /** Its first attempt, which an earlier call's request has made for it. */
  carried: Attempt<unknown> | undefined;
  /** Tells the batch that it is in of its abort. */
  onAbort: (() => void) | undefined;
  /** Lets the session's next call start. */
  onEnd: (() => void) | undefined;
  readonly #events: TicketEvents;
  #retries: Retries | undefined;

  constructor(
    call: Call<unknown>,
    keys: readonly KeyUse[],
    site: CallContext,
    bucketSite: BucketSite | undefined,
    events: TicketEvents,
  ) {
    this.original = call;
    this.call = call;
    this.keys = keys;
    this.site = site;
    this.bucketSite = bucketSite;
    this.#events = events;
  }

  get timeoutMs(): number {
    return this.original.timeoutMs;
  }

  /** Created on demand, because most calls of a batch succeed at once. */
  get retries(): Retries {
    return (this.#retries ??= new Retries(this.call, this.site, this.bucketSite));
  }

  get hasRetries(): boolean {
    return this.#retries !== undefined;
  }

  /** When the call, or the update that it belongs to, sent its first request. */
  get begunAt(): number | undefined {
    return this.#retries?.begunAt ?? this.call.sharedStart?.begunAt;
  }

  get hasUnknownAttempt(): boolean {
    return this.#retries?.hasUnknownAttempt === true;
  }

  /** The next call on its key could overtake a write that was abandoned in flight. */
  get finishesAttempt(): boolean {
    return (
      this.original.finishesAttempt === true || (this.keys.length > 0 && isWrite(this.original))
    );
  }

  get isAborted(): boolean {
    return this.original.signal?.aborted === true;
  }

  /** Whether it should make no further attempt. Merged calls need the outcome of a put that may have been applied. */
  get isUnwanted(): boolean {
    if (this.merged === undefined) return this.isAborted;
    const { members, last } = this.merged;
    return last.isAborted && (!this.hasUnknownAttempt || members.every((each) => each.isAborted));
  }

  /** Sends the last of the merged puts in place of its own call, or with undefined its own again. */
  merge(merged: MergedCalls | undefined): void {
    const waitedMs = this.#retries?.waitedMs ?? 0;
    this.merged = merged;
    // No single signal may end a write that several calls wait for.
    this.call =
      merged === undefined ? this.original : { ...merged.last.original, signal: undefined };
    this.#retries = undefined;
    if (waitedMs > 0) this.retries.waitedMs = waitedMs;
  }

  /** Call it after each attempt. @returns undefined if the attempt has not succeeded */
  performedIn(attempt: Attempt<unknown>): Performed<unknown> | undefined {
    const { result, sentAt } = attempt;
    if (this.#retries !== undefined || result === undefined || !("value" in result))
      return this.retries.settle(attempt);
    return { value: result.value, attempts: 1, mayBeApplied: this.call.isRetry === true, sentAt };
  }

  onTurn(): void {
    this.#events.onTurn(this);
  }

  onStall(error: KvError): void {
    this.#events.onStall(this, error);
  }
}

/** An aborted write holds up the next call on its key until it has its response, so it must not fail over. */
export function mustFinish({ finishesAttempt, isUnwanted }: Ticket): boolean {
  return finishesAttempt && isUnwanted;
}
