import type { KvError } from "../../../core/errors.ts";

/** What waits for its turn. */
export interface Waiter {
  readonly timeoutMs: number;
  onTurn(): void;
  /** The calls before it have made no progress for too long. It must leave. */
  onStall(error: KvError): void;
}

/**
 * The position of a call in its client's order, which is the same in all of its lanes.
 *
 * A call that an operation such as `update` makes, itself or through the application's function, has that operation as
 * its parent, and comes just before it. Every call waits only for earlier ones, so no calls can deadlock.
 */
export class Position {
  readonly nth: number;
  readonly parent: Position | undefined;
  /** undefined for an operation, which never starts: it only keeps later calls waiting. */
  readonly waiter: Waiter | undefined;
  /** `sent`: it waits, but an earlier call's request has taken it along. */
  state: "waiting" | "sent" | "running" | "left" = "waiting";
  /** When it began to wait. */
  since = 0;
  /** It belongs to an `update` or a `transact`, whose function is the application's code. */
  hasFunction = false;
  /** That function is awaiting something, or this place waits for another whose function is. */
  isSuspended = false;

  constructor(nth: number, parent: Position | undefined, waiter: Waiter | undefined) {
    this.nth = nth;
    this.parent = parent;
    this.waiter = waiter;
  }

  get isOperation(): boolean {
    return this.waiter === undefined;
  }

  isWithin(operation: Position): boolean {
    return this === operation || this.parent?.isWithin(operation) === true;
  }
}

export function isBefore(one: Position, other: Position): boolean {
  if (one.parent === other.parent) return one.nth < other.nth;
  // The younger of the two parents cannot be a common ancestor.
  if ((one.parent?.nth ?? -1) > (other.parent?.nth ?? -1))
    return one.parent === other || isBefore(one.parent as Position, other);
  return other.parent !== one && isBefore(one, other.parent as Position);
}
