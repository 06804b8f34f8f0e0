import { addressText } from "../../../core/address.ts";
import type { NodeId } from "../../../core/ids.ts";
import {
  isAtLeast,
  livenessOf,
  type Liveness,
  type LivenessSignals,
} from "../../../core/membership/liveness.ts";
import { LATE_PEER, SILENT_PEER } from "../../../core/membership/failure-detector.ts";
import type { HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import type { BacklogModules } from "../../../ports/base-modules.ts";
import type { Instant, Timer } from "../../../ports/clock.ts";
import type { MemberState } from "../../../ports/node-view.ts";
import type { PeerTableModules } from "./known-member.ts";
import type { WatchedTransport } from "./watched-transport.ts";

export interface LivenessMonitorOptions {
  readonly id: NodeId;
  readonly heartbeatEveryMs: number;
}

/** The dependencies of those parts of `Membership` that use this monitor. */
export interface MonitoredModules extends PeerTableModules {
  readonly monitor: LivenessMonitor;
}

interface LivenessMonitorModules extends PeerTableModules, BacklogModules {
  /** While the cluster is idle, peers are checked less often. */
  readonly isIdle: () => boolean;
  /** Called after each periodic check, with how long this node's own process was stalled before it. */
  readonly onChecked: (pausedMs: number) => void;
  readonly transport: Pick<WatchedTransport, "peerState">;
}

interface Stall {
  readonly from: Instant;
  readonly to: Instant;
}

/** Only a check marks a peer as silent, so the interval between checks adds to the time to detect a failure. */
const CHECKS_PER_HEARTBEAT = 4;

/** The signals of a node that is not in the member table. They give the lowest level, `away`. */
const NON_MEMBER: LivenessSignals = {
  isConnected: false,
  hasResponded: false,
  hasSentHeartbeat: false,
  status: "silent",
};

/**
 * Runs the failure detector of each peer, and reports which peers are alive. Suspicion affects only the order in
 * which replicas are queried, and how many requests an unresponsive peer gets. It never changes who is a member, or
 * what counts towards a quorum. {@link Liveness} describes the levels.
 */
export class LivenessMonitor {
  readonly #options: LivenessMonitorOptions;
  readonly #modules: LivenessMonitorModules;
  #timer: Timer | undefined;
  /** When the next check is due, and when the last one that was late was due and ran. */
  #dueAt: Instant = Infinity;
  #lastStall: Stall = { from: -Infinity, to: -Infinity };

  constructor(options: LivenessMonitorOptions, modules: LivenessMonitorModules) {
    this.#options = options;
    this.#modules = modules;
  }

  start(): void {
    this.#scheduleCheck();
  }

  close(): void {
    this.#timer?.cancel();
    this.#dueAt = Infinity;
  }

  /** See `Replicas.stalledMsSince`. Responses that arrived during a stall may be read before the overdue check runs. */
  stalledMsSince(since: Instant): number {
    const stalls = [this.#lastStall, { from: this.#dueAt, to: this.#modules.clock.now() }];
    return Math.max(0, ...stalls.map(({ from, to }) => to - Math.max(from, since)));
  }

  liveness(peer: NodeId): Liveness {
    return livenessOf(this.#signals(peer));
  }

  isAtLeast(peer: NodeId, level: Liveness): boolean {
    return isAtLeast(this.liveness(peer), level);
  }

  /** Whether the peer responds to this node's heartbeats, even if it has not sent one of its own yet. */
  isResponding(peer: NodeId): boolean {
    // Without its own heartbeat a peer stays at `answered`, so this computes the level as if it had sent one.
    return isAtLeast(livenessOf({ ...this.#signals(peer), hasSentHeartbeat: true }), "late");
  }

  /** The peer's latest heartbeat response; undefined while its level is below `late`. */
  lastResponse(peer: NodeId): HeartbeatResponse | undefined {
    return this.isAtLeast(peer, "late") ? this.#modules.members.get(peer)?.response : undefined;
  }

  /** The liveness of a member as operators see it, with the reason. */
  stateOf(node: NodeId): MemberState {
    if (node === this.#options.id) return { kind: "self" };
    const state = this.#modules.transport.peerState(node);
    if (state.kind !== "connected") return state;
    switch (this.liveness(node)) {
      case "away":
      case "connected":
        return {
          kind: "unreachable",
          reason: "connected, but it has not responded to a heartbeat yet",
        };
      case "answered":
        return { kind: "unreachable", reason: `connected, but ${this.#noInboundHeartbeat()}` };
      case "met":
        return { kind: "suspect", reason: SILENT_PEER, forMs: this.#suspectForMs(node) };
      case "late":
        return { kind: "suspect", reason: LATE_PEER, forMs: this.#suspectForMs(node) };
      case "prompt":
        return { kind: "connected", dnsProblem: state.dnsProblem };
    }
  }

  #signals(peer: NodeId): LivenessSignals {
    const { clock, members, transport } = this.#modules;
    const isConnected = transport.peerState(peer).kind === "connected";
    return members.get(peer)?.signals(isConnected, clock) ?? NON_MEMBER;
  }

  #suspectForMs(node: NodeId): number {
    const now = this.#modules.clock.now();
    return now - (this.#modules.members.get(node)?.suspectSince ?? now);
  }

  #noInboundHeartbeat(): string {
    const own = this.#modules
      .clusterConfig()
      .layout.members.find(({ id }) => id === this.#options.id);
    const where = own === undefined ? "" : ` to this node's address, ${addressText(own.address)}`;
    return `it has not yet sent a heartbeat${where}`;
  }

  #scheduleCheck(): void {
    const { clock, isIdle } = this.#modules;
    const { heartbeatEveryMs } = this.#options;
    const activeIntervalMs = heartbeatEveryMs / CHECKS_PER_HEARTBEAT;
    const intervalMs = isIdle() ? heartbeatEveryMs : activeIntervalMs;
    this.#dueAt = clock.now() + intervalMs;
    this.#timer = clock.after(intervalMs, () => {
      const stall = { from: this.#dueAt, to: clock.now() };
      const lateMs = stall.to - stall.from;
      // A timer that is late by more than one short interval means that this process was stalled.
      const wasStalled = lateMs > activeIntervalMs;
      if (wasStalled) this.#lastStall = stall;
      this.#check(wasStalled ? lateMs : 0);
      this.#scheduleCheck();
    });
  }

  /** @param pausedMs how long this process was stalled. Responses may be unread, so it counts against no peer. */
  #check(pausedMs: number): void {
    const { backlog, clock, members, onChecked, telemetry } = this.#modules;
    const now = clock.now();
    for (const [peer, member] of members) {
      const { roundTripMs, detector } = member;
      if (pausedMs > 0) member.recordOwnStall(pausedMs, now);
      // Only `evaluate` marks an overdue peer as silent, so comparing with the status before it finds new suspicions.
      const before = detector.status(now);
      const status = member.evaluate(now, backlog?.lastsAt(now) === true);
      if (status === "silent") member.silentAt = now;
      if (status === "silent" && before !== status) {
        telemetry.metrics.suspicions.with(peer).add();
        telemetry.log.info({ peer, patienceMs: detector.overdueAfterMs() }, "peer is suspect");
      }
      telemetry.metrics.peerSuspect.with(peer).set(status === "prompt" ? 0 : 1);
      if (roundTripMs !== undefined) {
        telemetry.metrics.peerRoundTrip.with(peer).set(roundTripMs / 1_000);
      }
    }
    onChecked(pausedMs);
    // Last, because subscribers compare the verdicts on several peers.
    for (const { subscribers, suspectSince } of members.values()) {
      if (suspectSince !== undefined) for (const [, onCheck] of subscribers.entries()) onCheck();
    }
  }
}
