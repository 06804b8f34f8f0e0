import type { Instant } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { TIMER_GRAIN_MS } from "./deadline.ts";
import type { Hedging } from "./hedging.ts";
import { hasResponded, type Round, type SentRequest } from "./round.ts";

/** The local replica is suspect after this long without a response. The failure detector covers only peers. */
const LOCAL_SILENCE_MS_MAX = 300;

type Liveness = Pick<Replicas, "isPrompt" | "self">;

/**
 * Decides when the responses of one fan-out are overdue, and which of its rounds then send a hedged request. The delays
 * and the budget are the node's ({@link Hedging}).
 *
 * It is due after the current hedging delay, and again after the longest one. From then on the responses are long
 * overdue, and it repeats at that interval, because the budget may allow a hedged request later.
 */
export class HedgeTimer {
  dueAt: Instant;
  /** Whether the budget has ever granted, or refused, a request of this fan-out. */
  hasUsedBudget = false;
  wasOverBudget = false;
  readonly #hedging: Hedging;
  readonly #begunAt: Instant;
  /** The budget's decision since the timer last became due; undefined if none was needed yet. */
  #isGranted: boolean | undefined;

  constructor(hedging: Hedging, begunAt: Instant) {
    this.#hedging = hedging;
    this.#begunAt = begunAt;
    this.dueAt = begunAt + hedging.delayMs;
  }

  isLongOverdue(now: Instant): boolean {
    return this.#begunAt + this.#hedging.delayMsMax - now < TIMER_GRAIN_MS;
  }

  /**
   * Whether the round sends a hedged request to its `next` replica now, which may be charged to the budget. Each
   * replica that has not responded gets one. It is free if the failure detector suspects that replica, unless it
   * suspects the recipient too: if all replicas are slow from overload, free requests would keep them overloaded.
   */
  grantsHedge<I, T>({ next, requests }: Round<I, T>, now: Instant, replicas: Liveness): boolean {
    const overdueUpTo = now - this.#hedging.delayMs;
    const unanswered = requests.filter((it) => it.reason !== "hedged" && !hasResponded(it));
    const covered = requests.filter((request) => covers(request, overdueUpTo)).length;
    if (next === undefined || covered >= unanswered.length) return false;
    const suspects = unanswered.filter(({ node, sentAt }) =>
      node === replicas.self ? now - sentAt >= LOCAL_SILENCE_MS_MAX : !replicas.isPrompt(node),
    ).length;
    const isFree = covered < suspects && replicas.isPrompt(next);
    return isFree || this.takeFromBudget();
  }

  /**
   * The extra requests of one moment count as one, because they usually replace one message.
   *
   * @returns false if the budget is exhausted
   */
  takeFromBudget(): boolean {
    this.#isGranted ??= this.#hedging.take();
    if (this.#isGranted) this.hasUsedBudget = true;
    else this.wasOverBudget = true;
    return this.#isGranted;
  }

  /** Sets the next `dueAt`. @param maySendMore whether any round has a request left to hedge or to repeat */
  reset(now: Instant, maySendMore: boolean): void {
    const { delayMsMax } = this.#hedging;
    this.#isGranted = undefined;
    if (!this.isLongOverdue(now)) this.dueAt = this.#begunAt + delayMsMax;
    else this.dueAt = maySendMore ? now + delayMsMax : Infinity;
  }
}

/** Whether a hedged request covers for a slow replica: it succeeded, or is not overdue yet. */
function covers({ reason, sentAt, failure, tookMs }: SentRequest, overdueUpTo: Instant): boolean {
  if (reason !== "hedged" || failure !== undefined) return false;
  // A timer may fire up to one tick early, and the request must count as overdue by then.
  return tookMs !== undefined || sentAt > overdueUpTo + TIMER_GRAIN_MS;
}
