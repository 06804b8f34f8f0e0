// Which of the calls that wait for their keys a request takes along.
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import type { Endpoint } from "../endpoints/endpoints.ts";
import { commutes, leadsRun, runBehind, type Room } from "./key-run.ts";
import { canMerge, mergedWith, valueBytesOf } from "./merging.ts";
import type { CallOrder } from "./order/call-order.ts";
import type { Lane, Place } from "./order/lane.ts";
import { BATCH_BYTES_MAX, SMALL_BYTES_MAX } from "./send-queue.ts";
import type { Ticket } from "./ticket.ts";

/** Whether a call that could share a batch with other keys' calls should rather take its own key's along. */
export function needsOwnRequest(ticket: Ticket): boolean {
  const lane = laneBehind(ticket);
  return lane !== undefined && !canMerge(ticket, lane) && leadsRun(ticket, lane);
}

/**
 * Merges the calls behind each write into it, or else adds them to the request.
 * @param taken from the send queue
 * @returns the request's operations, each of which has its turn or is `sent`
 */
export function addFollowers(
  taken: readonly Ticket[],
  endpoint: Endpoint,
  order: CallOrder,
): readonly Ticket[] {
  const leaders = taken.filter((ticket) => laneBehind(ticket) !== undefined);
  if (leaders.length === 0) return taken;
  const isAlone = taken.length === 1;
  const takesBatch = endpoint.cooldownMs === 0 && endpoint.batching.allows("writes");
  const room: Room = {
    calls: takesBatch ? Math.min(BATCH_ITEMS_MAX - taken.length, endpoint.calls.available) : 0,
    bytes: taken.reduce(
      (left, { original }) => left - (original.batchable?.bytes ?? 0),
      BATCH_BYTES_MAX,
    ),
  };
  const operations = [...taken];
  for (const leader of leaders) {
    const lane = laneBehind(leader) as Lane;
    const bytes = valueBytesOf(leader.original);
    // A lone request has reserved bytes only if it is large.
    const bytesMax = isAlone ? Math.max(SMALL_BYTES_MAX, 2 * bytes) : bytes + room.bytes;
    const merged = mergedWith(leader, lane, bytesMax);
    if (merged !== undefined) {
      leader.merge(merged);
      room.bytes -= valueBytesOf(leader.call) - bytes;
      for (const member of merged.members.slice(1)) {
        member.mergedInto = leader;
        order.markSent(member.place as Place);
      }
      continue;
    }
    for (const follower of runBehind(leader, lane, room, { onlyCommuting: !isAlone })) {
      follower.site = leader.site;
      if (commutes(leader, follower)) order.start(follower.place as Place);
      else order.markSent(follower.place as Place);
      operations.push(follower);
    }
  }
  return operations;
}

/** Notes how long a write of each key took, which limits the length of its next run. */
export function timeWrites(taken: readonly Ticket[], run: readonly Ticket[], ms: number): void {
  if (taken[0]?.original.method === "GET") return;
  const writes = 1 + run.filter(({ original }) => original.method !== "GET").length;
  for (const { place } of taken) {
    const lane = place?.claims[0]?.lane;
    if (lane?.hasWaiting === true) lane.writeMs = ms / writes;
  }
}

/** The lane of a write that is about to make its first attempt, if calls wait behind it. */
function laneBehind({ place, original, begunAt, merged }: Ticket): Lane | undefined {
  if (original.method === "GET" || place?.claims.length !== 1) return undefined;
  const lane = place.claims[0]?.lane;
  return lane?.hasWaiting === true && begunAt === undefined && !merged ? lane : undefined;
}
