import { assert } from "../../core/assert.ts";
import {
  blockersOf,
  isAtTicketLimit,
  NO_INTENTS,
  type Claim,
  type LockState,
} from "../../core/version/strong/intent-list.ts";
import type { Timer } from "../../ports/clock.ts";

export interface Waiter {
  /** Its attempt, or else its write id. */
  readonly name: string;
  readonly claim: Claim;
  /** When its transaction began. Infinity for a lock that does not wait, which so overtakes nobody. */
  readonly beganAtMs: number;
  readonly wounds: boolean;
  readonly writes: boolean;
  readonly isOptimistic?: boolean;
  /** Set while it sleeps. */
  wake?: (() => void) | undefined;
  /** Set once it has left, but is expected back. Until this timer fires, it keeps its place (`obstacleOf`). */
  barrier?: Timer | undefined;
}

/**
 * The order in which operations get one key: writes, which leave no lock; then wide attempts that wound; then the other
 * transactions, oldest first. A waiter is held back only by those ahead that it conflicts with. So shared locks proceed
 * together, but cannot starve a writer. Tickets that wait for their own limit hold back nobody.
 */
export class IntentQueue {
  /** What was last seen on the key. Another proposer may have changed it since. */
  state: LockState = { intents: NO_INTENTS };
  readonly #waiters: Waiter[] = [];

  get isEmpty(): boolean {
    return this.#waiters.length === 0;
  }

  get hasWriter(): boolean {
    return this.#waiters.some(({ writes }) => writes);
  }

  get barriers(): readonly Waiter[] {
    return this.#waiters.filter(({ barrier }) => barrier !== undefined);
  }

  add(waiter: Waiter): void {
    const at = this.#waiters.findLastIndex((other) => !goesBefore(waiter, other)) + 1;
    this.#waiters.splice(at, 0, waiter);
  }

  remove(waiter: Waiter): void {
    waiter.barrier?.cancel();
    const at = this.#waiters.indexOf(waiter);
    assert(at >= 0, "a waiter leaves its queue once");
    this.#waiters.splice(at, 1);
  }

  removeBarriersOf(name: string): void {
    for (const waiter of this.barriers) if (waiter.name === name) this.remove(waiter);
  }

  /** Whether it must let another waiter go first. One that is not in the queue counts as the last. */
  isHeldBack(waiter: Waiter): boolean {
    const skipsTickets = isAtTicketLimit(this.state.intents);
    for (const ahead of this.#waiters) {
      if (ahead === waiter) break;
      if (skipsTickets && ahead.claim === "ticket") continue;
      if (holdsBack(obstacleOf(ahead), waiter.claim)) return true;
    }
    return false;
  }

  /**
   * Wakes the waiters that can proceed. Optimistic ones wake together, and share a round: the last commit has outdated
   * most of their checks, and rejecting them one by one would keep the key from the one that can win.
   */
  wake(): void {
    const ahead: Obstacle[] = [];
    // If one waiter cannot proceed, neither can a later one with the same claim.
    const stopped = new Set<Claim>();
    const skipsTickets = isAtTicketLimit(this.state.intents);
    let isCrowd = false;
    for (const waiter of this.#waiters) {
      const { claim, isOptimistic = false, wake } = waiter;
      if (skipsTickets && claim === "ticket") continue;
      isCrowd &&= isOptimistic;
      if (wake !== undefined && !stopped.has(claim)) {
        const isHeldBack = !isCrowd && ahead.some((it) => holdsBack(it, claim));
        if (isHeldBack || blockersOf(claim, this.state).length > 0) stopped.add(claim);
        else {
          wake();
          isCrowd = isOptimistic;
        }
      }
      if (!ahead.includes(obstacleOf(waiter))) ahead.push(obstacleOf(waiter));
    }
  }
}

function goesBefore(a: Waiter, b: Waiter): boolean {
  if (a.claim === "write" || b.claim === "write") return b.claim !== "write";
  // The names of wide attempts sort by age, in the order that `mayWound` uses.
  if (a.wounds && b.wounds) return a.name < b.name;
  return a.wounds || (!b.wounds && a.beganAtMs < b.beganAtMs);
}

type Obstacle = Claim | "barrier" | "exclusive-barrier";

/**
 * A waiter that is away holds back shared locks. An exclusive one also holds back its like, or the oldest could lose
 * turn after turn and time out. An optimistic one is likely to be rejected, so the key does not stay idle for it.
 */
function obstacleOf({ barrier, claim, isOptimistic }: Waiter): Obstacle {
  if (barrier === undefined) return claim;
  return claim === "exclusive" && isOptimistic !== true ? "exclusive-barrier" : "barrier";
}

function holdsBack(ahead: Obstacle, claim: Claim): boolean {
  if (claim === "shared") return ahead !== "shared";
  if (ahead === "exclusive-barrier") return claim === "exclusive";
  if (claim === "write" || ahead === "barrier") return false;
  return claim !== "ticket" || (ahead !== "ticket" && ahead !== "write");
}
