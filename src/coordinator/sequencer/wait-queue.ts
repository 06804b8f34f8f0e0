import type { WriteId } from "../../core/ids.ts";
import { TURN_MS } from "../../core/messages/turn.ts";
import type { Failure, OnResponse } from "../../core/response.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";

/** A long wait takes several requests from the coordinator. A waiter keeps its place for this long between two. */
export const PLACE_KEPT_MS = 2_000;

/** The response that gives a waiter its turn. Despite `applied`, nothing has been written. */
const TURN = { kind: "ok", value: "applied" } as const;
const EXPIRED: Failure = { kind: "refused", reason: "expired" };

/** What the local replica stores for a key. It may be out of date: only the write that follows a turn decides. */
export interface KeyState {
  /** Identifies the key's last version, including a tombstone. */
  readonly timestamp: number;
  /**
   * The write that stored the key's value, and the time until that value expires; undefined if the key has no value.
   */
  readonly holder: { readonly writeId: WriteId; readonly leftMs: number } | undefined;
}

interface Waiter {
  /** undefined between two requests. The waiter is then skipped, but keeps its place. */
  readonly respond: OnResponse<"applied"> | undefined;
  readonly timer: Timer;
}

interface WaitQueueModules {
  readonly clock: Clock;
  /** Asks for a call of {@link WaitQueue.advance} with the key's current state. */
  readonly refresh: () => void;
  /** Called with each change in the number of waiters. */
  readonly onResize: (change: 1 | -1) => void;
}

/**
 * The writes that wait at a replica for one `strong` key to have no value, in order of arrival: typically clients that
 * want a lock. When the key is free, the first waiter gets a turn, which only tells its coordinator to try an ordinary
 * conditional write. The others are held back meanwhile. So the queue affects order and latency, but never who may hold
 * the lock. Its owner discards the queue as soon as it is empty.
 */
export class WaitQueue {
  readonly #modules: WaitQueueModules;
  readonly #waiters = new Map<WriteId, Waiter>();
  /** The waiter that was woken for the version with this timestamp. */
  #turn: { readonly writeId: WriteId; readonly timestamp: number } | undefined;
  /** Fires at the end of the turn, or when the value expires. */
  #refreshTimer: Timer | undefined;

  constructor(modules: WaitQueueModules) {
    this.#modules = modules;
  }

  get size(): number {
    return this.#waiters.size;
  }

  has(writeId: WriteId): boolean {
    return this.#waiters.has(writeId);
  }

  /** Adds a waiter, or renews its request. `respond` is called with its turn, or with `expired` at the deadline. */
  wait(writeId: WriteId, deadline: Instant, respond: OnResponse<"applied">): void {
    const { clock, onResize, refresh } = this.#modules;
    const earlier = this.#waiters.get(writeId);
    earlier?.timer.cancel();
    const timer = clock.after(deadline - clock.now(), () => this.#endRequest(writeId, EXPIRED));
    this.#waiters.set(writeId, { respond, timer });
    if (earlier === undefined) onResize(1);
    // The new request replaces the earlier one, which still needs a response. `set` has kept the waiter's place.
    earlier?.respond?.(EXPIRED);
    refresh();
  }

  /** Gives up a turn that the waiter will not use. */
  pass(writeId: WriteId): void {
    if (this.#turn?.writeId === writeId) this.#endTurn();
  }

  /** Gives the next waiter its turn if the key is free, and otherwise sets a timer for the value's expiry. */
  advance({ timestamp, holder }: KeyState): void {
    // A turn for this very state is still running.
    if (holder === undefined && this.#turn?.timestamp === timestamp) return;
    const { clock, refresh } = this.#modules;
    this.#refreshTimer?.cancel();
    this.#turn = undefined;
    if (holder !== undefined) {
      this.#refreshTimer = clock.after(holder.leftMs, refresh);
      // A holder that still waits has lost the response to its write, and must not wait for its own value to expire.
      return this.#remove(holder.writeId)?.respond?.(TURN);
    }
    for (const [writeId, { respond }] of this.#waiters) {
      if (respond === undefined) continue;
      this.#turn = { writeId, timestamp };
      this.#refreshTimer = clock.after(TURN_MS, () => this.#endTurn());
      return this.#endRequest(writeId, TURN);
    }
  }

  /** Sends all waiters away, in order. Their coordinators turn to another replica. */
  refuseAll(failure: Failure): void {
    for (const writeId of this.#waiters.keys()) this.#remove(writeId)?.respond?.(failure);
  }

  #endTurn(): void {
    this.#turn = undefined;
    this.#modules.refresh();
  }

  /** Ends the waiter's request, but keeps its place for a while, in case it asks again. */
  #endRequest(writeId: WriteId, response: Parameters<OnResponse<"applied">>[0]): void {
    const waiter = this.#waiters.get(writeId);
    waiter?.timer.cancel();
    const timer = this.#modules.clock.after(PLACE_KEPT_MS, () => this.#remove(writeId));
    this.#waiters.set(writeId, { respond: undefined, timer });
    waiter?.respond?.(response);
  }

  #remove(writeId: WriteId): Waiter | undefined {
    const waiter = this.#waiters.get(writeId);
    if (waiter === undefined) return undefined;
    waiter.timer.cancel();
    this.#waiters.delete(writeId);
    if (this.#waiters.size === 0) this.#refreshTimer?.cancel();
    this.#modules.onResize(-1);
    return waiter;
  }
}
