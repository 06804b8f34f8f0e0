import type { NodeId } from "../../core/ids.ts";
import { reasonText } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Span } from "../../ports/tracing.ts";
import { TIMER_GRAIN_MS } from "./deadline.ts";
import type { Hedging } from "./hedging.ts";

/** A request to one replica. */
export interface SentRequest {
  readonly node: NodeId;
  readonly sentAt: Instant;
  readonly reason: "initial" | "fallback" | "hedged";
  span: Span | undefined;
  /** The response time, if the request succeeded. */
  tookMs: number | undefined;
  /** The error, if the request failed. */
  failure: string | undefined;
}

export type ReplicaFailure = Pick<SentRequest, "node" | "failure">;

/** Why a round of requests ended: its quorum was met, could no longer be met, or ran out of time. */
export type RoundEnd = "met" | "unreachable" | "deadline";

export interface ReplicaOrder {
  /** In the order in which they are contacted. */
  readonly replicas: readonly NodeId[];
  /** How many replicas are contacted initially. The rest are for hedged and fallback requests. */
  readonly first: number;
}

/** The local replica is suspect after this long without a response. The failure detector covers only peers. */
const LOCAL_SILENCE_MS_MAX = 300;

/**
 * Decides which replicas of one quorum are contacted, and when.
 *
 * A failed request is immediately replaced by a fallback request to the next replica. A slow one triggers a hedged
 * request, after the delay and within the budget of {@link Hedging}. One dead or slow replica therefore delays an
 * operation but does not fail it.
 */
export class ReplicaSelector {
  /** In the order of the replicas. The caller appends each request that it is told to send. */
  readonly requests: SentRequest[] = [];
  readonly #order: ReplicaOrder;

  constructor(order: ReplicaOrder) {
    this.#order = order;
  }

  /** The first replica that has not been contacted. */
  get next(): NodeId | undefined {
    return this.#order.replicas[this.requests.length];
  }

  /**
   * Creates the next initial or fallback request. undefined if enough requests (`order.first`) are pending or have
   * succeeded, or if no replica is left.
   */
  required(now: Instant): SentRequest | undefined {
    const { next, requests } = this;
    const { first } = this.#order;
    let missing = first;
    for (const { failure } of requests) if (failure === undefined) missing -= 1;
    if (missing <= 0 || next === undefined) return undefined;
    return newRequest(next, requests.length < first ? "initial" : "fallback", now);
  }

  /**
   * Call this when the hedging delay has passed. It yields one hedged request per replica that has not responded.
   * For each of those that the failure detector suspects (not `isPrompt`), one is free of the budget, unless its
   * recipient is suspect too: if all replicas are slow from overload, free requests would keep them overloaded.
   *
   * The caller must append each yielded request to `requests` before it takes the next, because that advances `next`.
   *
   * @param takeHedge charges a request to the budget, if that allows it
   */
  *hedges(
    now: Instant,
    takeHedge: () => boolean,
    hedging: Pick<Hedging, "delayMs">,
    replicas: Pick<Replicas, "isPrompt" | "self">,
  ): Generator<SentRequest, void, undefined> {
    const suspects = this.#unanswered().filter(({ node, sentAt }) =>
      node === replicas.self ? now - sentAt >= LOCAL_SILENCE_MS_MAX : !replicas.isPrompt(node),
    ).length;
    // `covered` counts the slow requests that already have a hedged one. Each turn of the loop adds one.
    let covered = this.requests.filter((request) => covers(request, now - hedging.delayMs)).length;
    for (; covered < this.#unanswered().length; covered++) {
      const { next } = this;
      if (next === undefined) return;
      const isFree = covered < suspects && replicas.isPrompt(next);
      if (!isFree && !takeHedge()) return;
      yield newRequest(next, "hedged", now);
    }
  }

  /** The replicas' failure reasons in parentheses, for an error detail; empty if there are none. */
  get failures(): string {
    return failuresText(this.requests);
  }

  /** Pending requests, excluding hedged ones. */
  #unanswered(): readonly SentRequest[] {
    return this.requests.filter(
      ({ reason, tookMs, failure }) =>
        reason !== "hedged" && tookMs === undefined && failure === undefined,
    );
  }
}

interface QuorumCounts {
  readonly acked: number;
  readonly needed: number;
  /** The verb for "2 of 3 required replicas ...". */
  readonly did: string;
}

/** The error detail for a failed quorum: how many replicas succeeded, and why the others failed. */
export function quorumFailure(
  end: RoundEnd,
  { acked, needed, did }: QuorumCounts,
  failed: readonly ReplicaFailure[],
): string {
  const count = `${acked} of ${needed} required replicas ${did}`;
  if (acked >= needed)
    return `${count}, but this node was stalled and processed the responses after the deadline`;
  return `${count}${end === "deadline" ? " before the deadline" : ""}${failuresText(failed)}`;
}

function newRequest(node: NodeId, reason: SentRequest["reason"], sentAt: Instant): SentRequest {
  return { node, sentAt, reason, span: undefined, tookMs: undefined, failure: undefined };
}

/** Whether a hedged request covers for a slow replica: it succeeded, or is not overdue yet. */
function covers({ reason, sentAt, failure, tookMs }: SentRequest, overdueUpTo: Instant): boolean {
  if (reason !== "hedged" || failure !== undefined) return false;
  // A timer may fire up to one tick early, and the request must count as overdue by then.
  return tookMs !== undefined || sentAt > overdueUpTo + TIMER_GRAIN_MS;
}

export function failuresText(failed: readonly ReplicaFailure[]): string {
  const each = failed.flatMap(({ node, failure }) =>
    failure === undefined ? [] : [`${node} ${reasonText(failure)}`],
  );
  return each.length === 0 ? "" : ` (${each.join(", ")})`;
}
