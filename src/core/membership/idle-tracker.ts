import type { NodeId } from "../ids.ts";
import { wasIdleBetween, type HeartbeatResponse } from "../messages/heartbeat.ts";

/**
 * The idle interval is this many normal intervals for each peer. With 3 peers and a normal interval of 200 ms it is
 * 1,200 ms, so a node's total heartbeat rate does not grow with the cluster.
 */
const INTERVALS_PER_PEER = 2;
/** Limit on the idle heartbeat interval, so that several responses fit into one configuration lease. */
const INTERVAL_MS_MAX = 2_000;

export interface IdleTrackerOptions {
  readonly heartbeatEveryMs: number;
  /** How long a node must have been idle before it sends heartbeats less often. */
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
  #idleSince: number;

  constructor(options: IdleTrackerOptions, now: number) {
    this.#options = options;
    this.#idleSince = now;
  }

  recordState(node: NodeId, response: HeartbeatResponse, now: number): void {
    const before = this.#lastResponses.get(node);
    if (before === undefined || !wasIdleBetween(before, response)) this.#idleSince = now;
    this.#lastResponses.set(node, response);
  }

  /** @param requests the total sent by the node so far, excluding heartbeats */
  recordRequestCount(requests: number, now: number): void {
    if (requests !== this.#requests) this.#idleSince = now;
    this.#requests = requests;
  }

  hasBeenIdleLongEnough(now: number): boolean {
    return now - this.#idleSince >= this.#options.restAfterMs;
  }

  /** The interval between heartbeats to one peer in idle mode. */
  intervalMs(peers: number): number {
    const { heartbeatEveryMs } = this.#options;
    const intervalMs = Math.min(INTERVALS_PER_PEER * peers * heartbeatEveryMs, INTERVAL_MS_MAX);
    return Math.max(heartbeatEveryMs, intervalMs);
  }
}
