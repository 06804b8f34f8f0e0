import type { NodeId } from "../../../core/ids.ts";
import { IdleTracker, type IdleTrackerOptions } from "../../../core/membership/idle-tracker.ts";
import type { HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Timer } from "../../../ports/clock.ts";
import type { Membership } from "./membership.ts";

export interface IdleModeOptions extends IdleTrackerOptions {
  readonly id: NodeId;
}

interface IdleModeModules extends BaseModules {
  readonly membership: Membership;
  readonly ownState: () => HeartbeatResponse;
  readonly onEnd: () => void;
}

/**
 * Reduces the heartbeat rate of a member that has been idle for a long time, so that an idle cluster uses little CPU
 * regardless of its size. The member still checks its own state at the normal rate. When that state changes, it sends
 * heartbeats to all peers immediately, and they reply with theirs.
 */
export class IdleMode {
  readonly #options: IdleModeOptions;
  readonly #modules: IdleModeModules;
  readonly #tracker: IdleTracker;
  /** The timer for the next check of this node's own state; undefined outside idle mode. */
  #checkTimer: Timer | undefined;
  #isClosed = false;

  constructor(options: IdleModeOptions, modules: IdleModeModules) {
    this.#options = options;
    this.#modules = modules;
    this.#tracker = new IdleTracker(options, modules.clock.now());
  }

  /** The interval between heartbeats to one peer; undefined outside idle mode. */
  get intervalMs(): number | undefined {
    return this.#checkTimer && this.#tracker.intervalMs(this.#modules.membership.peers.length);
  }

  /** Called with each heartbeat response, from a peer or from this node. */
  recordState(node: NodeId, response: HeartbeatResponse): void {
    const { clock, membership } = this.#modules;
    const now = clock.now();
    this.#tracker.recordState(node, response, now);
    this.#tracker.recordRequestCount(membership.transport.requests, now);
    const shouldIdle =
      !this.#isClosed && this.#tracker.hasBeenIdleLongEnough(now) && this.#canServe();
    if (shouldIdle && this.#checkTimer === undefined) this.#begin();
    if (!shouldIdle && this.#checkTimer !== undefined) this.#end();
  }

  /** Ends idle mode permanently. */
  close(): void {
    this.#isClosed = true;
    if (this.#checkTimer !== undefined) this.#end();
  }

  /** After a clock jump or a suspend, the node needs heartbeats before it can serve again, so it must not idle. */
  #canServe(): boolean {
    const { configLease, clockGuard } = this.#modules.membership;
    return configLease.holds && clockGuard.isSafe();
  }

  #begin(): void {
    this.#modules.membership.isIdle = true;
    this.#modules.telemetry.log.debug({}, "entering idle mode: heartbeats are sent less often");
    this.#scheduleCheck();
  }

  #scheduleCheck(): void {
    const { clock, ownState } = this.#modules;
    // The next check is scheduled first, so that `recordState` cancels it if it ends idle mode.
    this.#checkTimer = clock.after(this.#options.heartbeatEveryMs, () => {
      this.#scheduleCheck();
      this.recordState(this.#options.id, ownState());
    });
  }

  #end(): void {
    this.#checkTimer?.cancel();
    this.#checkTimer = undefined;
    this.#modules.membership.isIdle = false;
    this.#modules.onEnd();
  }
}
