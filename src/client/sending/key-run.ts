import { READS } from "../../core/batch-order.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import { RECENT_MAX } from "../../core/version/recent-writes.ts";
import type { CallContext } from "./attempt.ts";
import type { Call } from "./call.ts";
import { BATCH_BYTES_MAX } from "./call-groups.ts";
import type { BatchMember, BatchReservation, CoalescedAttempt, Reservation } from "./call-queue.ts";
import type { KeyQueue } from "./key-queue.ts";

/** A node performs a run's writes one by one. Together they should take no more than this share of their timeout. */
const TIMEOUT_SHARE = 1 / 8;
/** Fewer puts and deletes are cheaper in the batches of other keys' calls than in a request of their own. */
const RUN_CALLS_MIN = 3;

/** The first attempt of a call, which an earlier call on its key has made for it. */
export interface CarriedAttempt extends CoalescedAttempt<unknown> {
  readonly context: CallContext;
}

/** A call that waits for its key, and may travel with the write before it. */
export interface Passenger {
  readonly call: Call<unknown>;
  attempt: Promise<CarriedAttempt> | undefined;
}

/**
 * Lets a write take the calls that wait behind it along, in one batch. Each of them still gets its turn afterwards, in
 * which it returns its result or retries alone. So a retry never overtakes an earlier call, and a node skips the calls
 * after a failure, so that none is overtaken.
 *
 * A response can be lost after the node has applied all calls. Writes are then recognised by their ids, but a read or a
 * rejected increment would be evaluated again, and see the writes that followed it. So a run is either puts and deletes
 * or increments that commute, and then reads.
 */
export class KeyRun {
  readonly #queue: KeyQueue<Passenger>;
  readonly #path: string;
  readonly #leader: Call<unknown>;

  private constructor(queue: KeyQueue<Passenger>, path: string, leader: Call<unknown>) {
    this.#queue = queue;
    this.#path = path;
    this.#leader = leader;
  }

  /** @returns undefined if the call should not lead a run */
  static of(queue: KeyQueue<Passenger>, path: string, leader: Call<unknown>): KeyRun | undefined {
    const { batchable } = leader;
    if (batchable === undefined || batchable.concurrency === READS) return undefined;
    // A call without a group has a request of its own anyway.
    if (batchable.group === undefined) return new KeyRun(queue, path, leader);
    if (!queue.hasWaiting(path)) return undefined;
    const run = new KeyRun(queue, path, leader);
    const calls = 1 + run.#passengers(true).take(RUN_CALLS_MIN).toArray().length;
    return calls < RUN_CALLS_MIN ? undefined : run;
  }

  /**
   * Adds the calls that wait now to the leader's request, if its endpoint takes a batch. The caller must send them, and
   * settle each.
   */
  board(reservation: Reservation, context: CallContext): Reservation | BatchReservation {
    const { batching, calls, cooldownMs } = reservation.endpoint;
    if (this.#leader.signal?.aborted === true || cooldownMs > 0 || !batching.allows("writes"))
      return reservation;
    const passengers = this.#passengers(batching.takesOrder)
      .take(Math.max(0, calls.available))
      .toArray();
    if (passengers.length === 0) return reservation;
    const followers = passengers.map((passenger): BatchMember => {
      const { promise, resolve, reject } = Promise.withResolvers<CarriedAttempt>();
      // Nobody awaits it before the call's turn.
      promise.catch(() => {});
      passenger.attempt = promise;
      return { call: passenger.call, resolve: (made) => resolve({ ...made, context }), reject };
    });
    const beside = passengers.filter(({ call }) => this.#commutes(call)).length;
    this.#queue.markSent(this.#path, { count: passengers.length, beside });
    return { kind: "batch", reservation, followers, needsOrder: beside < passengers.length };
  }

  *#passengers(takesOrder: boolean): Generator<Passenger, void, undefined> {
    const { timeoutMs, batchable: leader } = this.#leader;
    // A key's record lists the ids of its last writes, which therefore include the whole run when a retry comes.
    const inTime = (timeoutMs * TIMEOUT_SHARE) / this.#queue.writeMsOf(this.#path);
    let writesLeft = Math.floor(Math.min(RECENT_MAX, inTime)) - 1;
    let [calls, bytes, hasReads] = [1, 0, false];
    for (const passenger of this.#queue.cargoOf(this.#path)) {
      const { call } = passenger;
      const { concurrency, bytes: size = Infinity } = call.batchable ?? {};
      calls += 1;
      bytes += size;
      if (calls > BATCH_ITEMS_MAX || bytes > BATCH_BYTES_MAX || call.timeoutMs !== timeoutMs)
        return;
      if (!takesOrder && !this.#commutes(call)) return;
      if (concurrency === READS) hasReads = true;
      else if (hasReads || concurrency !== leader?.concurrency) return;
      else if (concurrency === undefined && writesLeft-- <= 0) return;
      yield passenger;
    }
  }

  #commutes({ batchable }: Call<unknown>): boolean {
    const own = this.#leader.batchable?.concurrency;
    return own !== undefined && batchable?.concurrency === own;
  }
}
