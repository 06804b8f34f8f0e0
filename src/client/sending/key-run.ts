// A write that cannot be merged takes the calls that wait behind it along, in one batch.
//
// Each of them still gets its turn afterwards, in which it returns its result or retries alone. So a retry never overtakes
// an earlier call, and a node skips the calls after a failure, so that none is overtaken.
//
// A response can be lost after the node has applied all calls. Writes are then recognised by their ids, but a read or a
// rejected increment would be evaluated again, and see the writes that followed it. So a run is either puts and deletes
// or increments that commute, and then reads.
import { READS } from "../../core/batch-order.ts";
import { RECENT_MAX } from "../../core/version/recent-writes.ts";
import type { Lane } from "./order/lane.ts";
import { Ticket } from "./ticket.ts";

/** A node performs a run's writes one by one. Together they should take no more than this share of their timeout. */
const TIMEOUT_SHARE = 1 / 8;
/** Fewer puts and deletes are cheaper in the batches of other keys' calls than in a request of their own. */
const RUN_CALLS_MIN = 3;

/** What a request has left for further calls. */
export interface Room {
  calls: number;
  bytes: number;
}

/** Whether a write should have a request of its own, because the other keys of a batch would wait for its whole run. */
export function leadsRun(leader: Ticket, lane: Lane): boolean {
  const run = runBehind(leader, lane, { calls: RUN_CALLS_MIN - 1, bytes: Infinity });
  return run.length === RUN_CALLS_MIN - 1 && !commutes(leader, run[0] as Ticket);
}

/**
 * Takes the calls that can travel with the write that has its turn, and their share of `room`.
 * @param onlyCommuting stops at the first call for which the node would need another step
 */
export function runBehind(
  leader: Ticket,
  lane: Lane,
  room: Room,
  { onlyCommuting = false } = {},
): readonly Ticket[] {
  const { timeoutMs, batchable: own } = leader.call;
  if (own === undefined || own.concurrency === READS) return [];
  // A key's record lists the ids of its last writes, which therefore include the whole run when a retry comes.
  const inTime = (timeoutMs * TIMEOUT_SHARE) / (lane.writeMs ?? Infinity);
  let writesLeft = Math.floor(Math.min(RECENT_MAX, inTime)) - 1;
  let hasReads = false;
  const run: Ticket[] = [];
  for (const { waiter: next } of lane.followers()) {
    if (!(next instanceof Ticket) || next.isAborted || next.hasRetries) break;
    const { concurrency, bytes = Infinity } = next.original.batchable ?? {};
    if (room.calls < 1 || bytes > room.bytes || next.timeoutMs !== timeoutMs) break;
    if (onlyCommuting && !commutes(leader, next)) break;
    if (concurrency === READS) hasReads = true;
    else if (hasReads || concurrency !== own.concurrency) break;
    else if (concurrency === undefined && writesLeft-- <= 0) break;
    room.calls -= 1;
    room.bytes -= bytes;
    run.push(next);
  }
  return run;
}

export function commutes({ original: one }: Ticket, { original: other }: Ticket): boolean {
  const concurrency = one.batchable?.concurrency;
  return concurrency !== undefined && other.batchable?.concurrency === concurrency;
}
