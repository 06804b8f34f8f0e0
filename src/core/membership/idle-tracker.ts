import type { NodeId } from "../ids.ts";
import { isSameState, type HeartbeatResponse } from "../messages/heartbeat.ts";

/** In idle mode, a node sends all of its peers together half as many heartbeats as it normally sends to one. */
const PAUSES_PER_PEER = 2;
/** Limit on the idle heartbeat interval, so that several responses fit into one configuration lease. */
const PAUSE_MS_MAX = 2_000;

export interface IdleTrackerOptions {
  readonly heartbeatEveryMs: number;
  readonly restAfterMs: number;
}

/**
 * Tracks how long a node has been idle: it has sent only heartbeats, and no node, including itself, has reported a
 * change of state. Times are the caller's monotonic milliseconds.
 */
export class IdleTracker {
  readonly #options: IdleTrackerOptions;
  readonly #lastResponses = new Map<NodeId, HeartbeatResponse>();
  #requests = 0;
  #since: number;

  constructor(options: IdleTrackerOptions, now: number) {
    this.#options = options;
    this.#since = now;
  }

  recordState(node: NodeId, response: HeartbeatResponse, now: number): void {
    const before = this.#lastResponses.get(node);
    if (before === undefined || !isSameState(before, response)) this.#since = now;
    this.#lastResponses.set(node, response);
  }

  /** @param requests the total sent by the node so far, excluding heartbeats */
  sent(requests: number, now: number): void {
    if (requests !== this.#requests) this.#since = now;
    this.#requests = requests;
  }

  isLong(now: number): boolean {
    return now - this.#since >= this.#options.restAfterMs;
  }

  /** The interval between heartbeats to one peer in idle mode. */
  pauseMs(peers: number): number {
    const { heartbeatEveryMs } = this.#options;
    const pauseMs = Math.min(PAUSES_PER_PEER * peers * heartbeatEveryMs, PAUSE_MS_MAX);
    return Math.max(heartbeatEveryMs, pauseMs);
  }
}
