import { assert } from "../../core/assert.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { reasonText, type ReplicaResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Span } from "../../ports/tracing.ts";
import type { LoggedPhase, OperationContext } from "./operation-context.ts";
import type { Hedging } from "./hedging.ts";
import { labelOf, type Phase, type Recipient } from "./phase.ts";

/** Why a round ended: its quorum was met, could no longer be met, or ran out of time. */
export type RoundEnd = "met" | "unreachable" | "deadline";

/** Collects the responses of a round and decides when it is over. The implementations, in `core/quorum`, do no I/O. */
export interface Quorum<T> {
  /** Called before `add`. It may turn a response into a refusal, so that another replica is contacted. */
  classify?(response: ReplicaResponse<T>, now: Instant, node: NodeId): ReplicaResponse<T>;
  /** Also gets the responses that arrive after the round has ended. */
  add(node: NodeId, response: ReplicaResponse<T>): void;
  verdict(): Verdict;
  /** Called just before each request is sent. */
  send?(): void;
  /** Returns false to stop sending to further replicas. */
  wantsMore?(): boolean;
  /**
   * Called once responses are long overdue (the longest hedging delay). A quorum may then stop waiting for
   * responses that it wants but does not need.
   */
  noteLongDelay?(): void;
}

/** A request to one replica. The rounds of a message share this object, as long as they fare alike. */
export interface SentRequest {
  readonly node: NodeId;
  readonly sentAt: Instant;
  readonly reason: "initial" | "fallback" | "hedged";
  /** The response time, if the request succeeded. */
  tookMs: number | undefined;
  /** The error, if the request failed. */
  failure: string | undefined;
}

/** One request to one replica, for the keys of these rounds. */
export interface Message<I, T> extends SentRequest, Recipient {
  rounds: Round<I, T>[];
  span: Span | undefined;
}

interface RoundOptions<I, T, Q> {
  readonly phase: Phase<I, T>;
  readonly item: NoInfer<I>;
  /** undefined: the round has its own messages. */
  readonly sharedKey: RecordKey | undefined;
  /** The size of the value that is sent. Default: 0. */
  readonly bytes?: number;
  readonly replicas: readonly NodeId[];
  /** How many replicas are contacted initially. The rest are for hedged and fallback requests. Default: all. */
  readonly first?: number;
  readonly quorum: Q;
  readonly opContext: OperationContext;
  /** When the round times out. Default: at the deadline. */
  readonly until?: Instant | undefined;
  /** For requests whose response times differ from those of single keys. Default: the engine's. */
  readonly hedging?: Hedging;
}

/**
 * One phase of an operation on one key: a request to its replicas, until the quorum has a verdict or the deadline
 * passes. A round decides whom to contact and when it is over. It has no timer and sends nothing: the `Engine` does.
 *
 * Only the `first` replicas are contacted at once. A failed request is immediately replaced by a fallback request to
 * the next replica, and a slow one triggers a hedged request (`HedgeTimer`). One dead or slow replica therefore delays
 * an operation but does not fail it.
 */
export class Round<I, T, Q extends Quorum<T> = Quorum<T>> {
  readonly phase: Phase<I, T>;
  readonly item: I;
  readonly sharedKey: RecordKey | undefined;
  readonly bytes: number;
  readonly first: number;
  readonly quorum: Q;
  readonly opContext: OperationContext;
  readonly until: Instant;
  readonly hedging: Hedging | undefined;
  /** In the order in which they are contacted, once the round has started. */
  replicas: readonly NodeId[];
  /** In the order of `replicas`. */
  readonly requests: SentRequest[] = [];
  end: RoundEnd | undefined;
  fanOutId: symbol | undefined;
  #tookMs = 0;
  #resolve: ((end: RoundEnd) => void) | undefined;
  #reject: ((error: unknown) => void) | undefined;

  constructor(options: RoundOptions<I, T, Q>) {
    this.phase = options.phase;
    this.item = options.item;
    this.sharedKey = options.sharedKey;
    this.bytes = options.bytes ?? 0;
    this.replicas = options.replicas;
    this.first = options.first ?? options.replicas.length;
    this.quorum = options.quorum;
    this.opContext = options.opContext;
    this.until = options.until ?? options.opContext.deadline.endsAt;
    this.hedging = options.hedging;
  }

  /** Like `until`, but in the past if the operation has timed out. */
  get dueAt(): Instant {
    return this.opContext.hasTimedOut ? this.opContext.deadline.begunAt : this.until;
  }

  /** What the round's operation awaits. */
  untilResumed(): Promise<RoundEnd> {
    assert(this.#resolve === undefined, "a round runs once");
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** Lets the operation go on. */
  resume(): void {
    assert(this.end !== undefined, "only a round that has ended resumes its operation");
    this.#resolve?.(this.end);
  }

  /** Ends the operation because of a bug, unless it has gone on. */
  abort(error: unknown): void {
    this.#reject?.(error);
  }

  /** The first replica that has not been contacted. */
  get next(): NodeId | undefined {
    return this.replicas[this.requests.length];
  }

  /** Whether fewer than `first` requests are pending or have succeeded. */
  get needsRequest(): boolean {
    let missing = this.first;
    for (const { failure } of this.requests) if (failure === undefined) missing -= 1;
    return missing > 0;
  }

  /** Whether a request may leave now. A write that is reported as not applied must reach no further replica. */
  get maySend(): boolean {
    return this.end === undefined && this.quorum.wantsMore?.() !== false;
  }

  /**
   * Passes a replica's response to the quorum. Each replica counts once, even if it was asked twice.
   *
   * @param shared the message, if it had several keys; it already records its own result
   */
  receive(node: NodeId, response: ReplicaResponse<T>, now: Instant, shared?: SentRequest): void {
    const request = shared && this.requests.includes(shared) ? shared : this.#requestTo(node);
    if (request !== shared && hasResponded(request)) return;
    const judged = this.quorum.classify?.(response, now, node) ?? response;
    if (request !== shared) noteResponse(request, judged, now);
    else if (judged.kind !== "ok" && request.failure === undefined)
      noteResponse(this.detach(request), judged, now);
    this.quorum.add(node, judged);
  }

  /** Gives this round its own, pending record of a request that it has shared with others. */
  detach(shared: SentRequest): SentRequest {
    const { node, reason, sentAt } = shared;
    const request = this.#requestTo(node);
    if (request !== shared) return request;
    const own = { node, sentAt, reason, tookMs: undefined, failure: undefined };
    this.requests[this.replicas.indexOf(node)] = own;
    return own;
  }

  #requestTo(node: NodeId): SentRequest {
    const request = this.requests[this.replicas.indexOf(node)];
    assert(request?.node === node, "only a replica that was contacted responds");
    return request;
  }

  /**
   * How the round ends by its quorum's verdict; undefined if it goes on.
   *
   * After a long process pause, even a met quorum counts as a timeout, so no operation outlasts the longest request
   * timeout. A replica that has lost its disk relies on that: it waits this long before it copies from the others. If a
   * paused coordinator counted the lost disk's acknowledgement later, it would acknowledge a write that the copy may
   * have missed.
   *
   * @param deadline that of its messages
   */
  endAt(now: Instant, deadline: Instant): RoundEnd | undefined {
    const verdict = this.quorum.verdict();
    if (verdict === "pending") return undefined;
    const isResult = verdict === "met" && this.phase.precedesWrite !== true;
    // `countsUntil` ends a grace period: a result that was merely read late beats a timeout.
    const until = isResult ? this.opContext.deadline.countsUntil : deadline;
    return now > until ? "deadline" : verdict;
  }

  finish(end: RoundEnd, tookMs: number, fanOutId: symbol): void {
    this.end = end;
    this.fanOutId = fanOutId;
    this.#tookMs = Math.round(tookMs);
  }

  /** The replicas' failure reasons in parentheses, for an error detail; empty if there are none. */
  get failures(): string {
    const each = this.requests.flatMap(({ node, failure }) =>
      failure === undefined ? [] : [`${node} ${reasonText(failure)}`],
    );
    return each.length === 0 ? "" : ` (${each.join(", ")})`;
  }

  /**
   * The error detail for a failed quorum: how many replicas succeeded, and why the others failed.
   *
   * @param did the verb for "2 of 3 required replicas …"
   */
  describeFailure({ acked, needed }: Record<"acked" | "needed", number>, did: string): string {
    const count = `${acked} of ${needed} required replicas ${did}`;
    if (acked >= needed)
      return `${count}, but this node was stalled and processed the responses after the deadline`;
    return `${count}${this.end === "deadline" ? " before the deadline" : ""}${this.failures}`;
  }

  toLog(): LoggedPhase {
    const times = this.requests.map(({ node, tookMs, failure }) => [
      node,
      tookMs === undefined ? (failure ?? "silent") : Math.round(tookMs),
    ]);
    const replicas = Object.fromEntries(times) as Record<string, number | string>;
    const waitsFor = this.phase.waitsFor?.(this.item);
    return { phase: labelOf(this.phase), ms: this.#tookMs, end: this.end, replicas, waitsFor };
  }
}

export function hasResponded({ tookMs, failure }: SentRequest): boolean {
  return tookMs !== undefined || failure !== undefined;
}

export function noteResponse(
  request: SentRequest,
  response: ReplicaResponse<unknown>,
  now: Instant,
): void {
  if (response.kind === "ok") request.tookMs = now - request.sentAt;
  else request.failure = response.reason;
}
