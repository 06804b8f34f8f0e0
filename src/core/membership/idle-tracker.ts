import type { NodeId } from "../ids.ts";
import { isSameState } from "../messages/heartbeat.ts";
import type { HeartbeatResponse } from "../messages/heartbeat.ts";

/** At rest a node asks all of its peers together half as often as it otherwise asks one, */
const PAUSES_PER_PEER = 2;
/** but asks each so often that several answers fit into its right to act. */
const PAUSE_MS_MAX = 2_000;

export interface IdleTrackerOptions {
  readonly heartbeatEveryMs: number;
  readonly restAfterMs: number;
}

/**
 * For how long a node has had nothing to do: it has asked nobody anything but how it is, and all say of themselves what they
 * said before, the node itself included. Times are the caller's monotonic milliseconds.
 */
export class IdleTracker {
  readonly #options: IdleTrackerOptions;
  readonly #said = new Map<NodeId, HeartbeatResponse>();
  #requests = 0;
  #since: number;

  constructor(options: IdleTrackerOptions, now: number) {
    this.#options = options;
    this.#since = now;
  }

  said(node: NodeId, answer: HeartbeatResponse, now: number): void {
    const before = this.#said.get(node);
    if (before === undefined || !isSameState(before, answer)) this.#since = now;
    this.#said.set(node, answer);
  }

  /** @param requests how many the node has sent so far, heartbeats left out */
  sent(requests: number, now: number): void {
    if (requests !== this.#requests) this.#since = now;
    this.#requests = requests;
  }

  isLong(now: number): boolean {
    return now - this.#since >= this.#options.restAfterMs;
  }

  /** Between two heartbeats to one peer while the node rests. */
  pauseMs(peers: number): number {
    const { heartbeatEveryMs } = this.#options;
    const pauseMs = Math.min(PAUSES_PER_PEER * peers * heartbeatEveryMs, PAUSE_MS_MAX);
    return Math.max(heartbeatEveryMs, pauseMs);
  }
}
