import type { Instant } from "../../ports/clock.ts";
import type { HedgeTimer } from "./hedge-timer.ts";
import type { Outbox } from "./outbox.ts";
import { hasResponded, type Message, type Round, type SentRequest } from "./round.ts";

// A replica responds only when it has read every key of a message, so one client's slow disk read would delay the
// cached keys of the others. A fan-out whose responses are long overdue therefore splits its messages, once: it repeats
// their requests key by key. The original messages still count, and are ahead if the delay is in the network.

/** After this share of its timeout, a fan-out splits its messages even if the hedging budget is exhausted. */
const FREE_SPLIT_SHARE = 0.5;

/** A batch gains nothing from a split, because its client waits for the slowest key anyway. */
export function isSplittable<I, T>({ batch, phase, rounds }: Outbox<I, T>): boolean {
  return phase.splitsWhenOverdue === true && batch === undefined && rounds.length > 1;
}

/**
 * Whether to split now. Overload or distance makes every fan-out overdue, and splitting them all would multiply the
 * load. So a split is charged to the hedging budget, unless the fan-out has paid already or is running out of time.
 */
export function grantsSplit(
  timer: HedgeTimer,
  { begunAt, deadline, now }: Readonly<Record<"begunAt" | "deadline" | "now", Instant>>,
): boolean {
  const isUrgent = now - begunAt >= (deadline - begunAt) * FREE_SPLIT_SHARE;
  return isUrgent || timer.hasUsedBudget || timer.takeFromBudget();
}

/** The shared messages for which each round still waits. It is lazy, because a repeat may end its round at once. */
export function* awaitedMessages<I, T>(
  rounds: readonly Round<I, T>[],
): Generator<readonly [Round<I, T>, Message<unknown, unknown>]> {
  for (const round of rounds) {
    for (const request of round.requests) {
      const isShared = isMessage(request) && request.rounds.length > 1;
      if (isShared && round.end === undefined && !hasResponded(request)) yield [round, request];
    }
  }
}

function isMessage(request: SentRequest): request is Message<unknown, unknown> {
  return "rounds" in request;
}
