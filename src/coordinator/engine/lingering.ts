import type { Instant } from "../../ports/clock.ts";
import type { Outbox } from "./outbox.ts";

// With more nodes than replicas, the keys of a batch have different replicas, and their rounds end at different times.
// If each went on at once, the write phase that follows would be scattered over many messages and commits. So the
// rounds that have ended linger: they wait for the rest of their fan-out, for a limited time.

/** It is long, because a scattered write phase adds messages and commits just when the nodes are overloaded. */
const LINGER_MS = 500;
/** The same on a sequencer, where the rounds hold their keys' locks. */
const LOCKED_LINGER_MS = 100;
/** They wait for at most this share of the remaining time. */
const LINGER_SHARE = 0.25;

/** Single requests never linger, because one client must not delay another. */
export function lingers<I, T>({ batch, phase }: Outbox<I, T>): boolean {
  return batch !== undefined && phase.precedesWrite === true;
}

/** Until when a round that has ended now waits for the others. */
export function lingerEnd<I, T>({ deadline, rounds }: Outbox<I, T>, now: Instant): Instant {
  // Only a sequencer gives each key of a batch its own context.
  const holdsLocks = rounds[0]?.opContext !== rounds[1]?.opContext;
  return now + Math.min(holdsLocks ? LOCKED_LINGER_MS : LINGER_MS, (deadline - now) * LINGER_SHARE);
}
