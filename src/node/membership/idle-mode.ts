import type { NodeId } from "../../core/ids.ts";
import { IdleTracker } from "../../core/membership/idle-tracker.ts";
import type { IdleTrackerOptions } from "../../core/membership/idle-tracker.ts";
import type { HeartbeatResponse } from "../../core/messages/heartbeat.ts";
import type { Clock, Timer } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Membership } from "./membership.ts";

export interface IdleModeOptions extends IdleTrackerOptions {
  readonly id: NodeId;
}

interface IdleModeModules {
  readonly clock: Clock;
  readonly membership: Membership;
  readonly telemetry: Telemetry;
  /** What this node would say of itself now. */
  readonly told: () => HeartbeatResponse;
  /** There is something to do again. */
  readonly onEnd: () => void;
}

/**
 * Lets a member that has long had nothing to do ask its peers rarely, so that an idle cluster costs little however many
 * members it has. It looks at itself as often as ever: with news it asks all peers at once, and they ask back.
 */
export class IdleMode {
  readonly #options: IdleModeOptions;
  readonly #modules: IdleModeModules;
  readonly #calm: IdleTracker;
  /** Undefined unless the node rests. */
  #look: Timer | undefined;
  #isClosed = false;

  constructor(options: IdleModeOptions, modules: IdleModeModules) {
    this.#options = options;
    this.#modules = modules;
    this.#calm = new IdleTracker(options, modules.clock.now());
  }

  /** Between two heartbeats to one peer; undefined: the node does not rest. */
  get pauseMs(): number | undefined {
    return this.#look && this.#calm.pauseMs(this.#modules.membership.peers.length);
  }

  /** A member has said how it is, or this node has. */
  said(node: NodeId, answer: HeartbeatResponse): void {
    const { clock, membership } = this.#modules;
    const now = clock.now();
    this.#calm.said(node, answer, now);
    this.#calm.sent(membership.transport.requests, now);
    const rests = !this.#isClosed && this.#calm.isLong(now) && this.#couldServe();
    if (rests && this.#look === undefined) this.#begin();
    if (!rests && this.#look !== undefined) this.#end();
  }

  /** The node rests no more, now or later. */
  close(): void {
    this.#isClosed = true;
    if (this.#look !== undefined) this.#end();
  }

  /** After a clock was set, or the machine was suspended, it takes heartbeats until the node serves again. */
  #couldServe(): boolean {
    const { configLease, clockGuard } = this.#modules.membership;
    return configLease.holds && clockGuard.isRight();
  }

  #begin(): void {
    this.#modules.membership.isResting = true;
    this.#modules.telemetry.log.debug({}, "entering idle mode: heartbeats are sent less often");
    this.#lookLater();
  }

  #lookLater(): void {
    const { clock, told } = this.#modules;
    this.#look = clock.after(this.#options.heartbeatEveryMs, () => {
      this.#lookLater();
      this.said(this.#options.id, told());
    });
  }

  #end(): void {
    this.#look?.cancel();
    this.#look = undefined;
    this.#modules.membership.isResting = false;
    this.#modules.onEnd();
  }
}
