import type { Address } from "../../../core/address.ts";
import { InFlight } from "../../../core/limits/in-flight.ts";
import { nextMonotonicOffsetMs } from "../../../core/membership/monotonic-offset.ts";
import { PeerClock } from "../../../core/membership/peer-clock.ts";
import type { LivenessSignals } from "../../../core/membership/liveness.ts";
import {
  FailureDetector,
  LATE_MS,
  type PeerStatus,
  type FailureDetectorOptions,
} from "../../../core/membership/failure-detector.ts";
import type { DirectoryState, HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import type { ClusterModules } from "../../../ports/base-modules.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { NodeId } from "../../../core/ids.ts";

/** The weight of the newest round trip in the smoothed one. */
const ROUND_TRIP_WEIGHT = 0.25;
/** A peer is congested if its heartbeats take this much longer than they do at best. */
const CONGESTED_MS = 100;
/** A peer is distant if its heartbeats take this long at best. */
const DISTANT_MS = 10;
/** The best round trip rises by this much per heartbeat, so that it follows a change of route. */
const ROUND_TRIP_MIN_DRIFT_MS = 0.1;
/** A disk that commits a batch within this time, on average, is not considered slow. */
const FAST_BATCH_MS = 50;

/** A heartbeat response, with times on this node's monotonic clock. */
export interface ReceivedHeartbeat {
  readonly response: HeartbeatResponse;
  readonly sentAt: number;
  readonly respondedAt: number;
  /** This node's wall clock when the heartbeat was sent. */
  readonly sentWallMs: number;
}

/** A moment on both of this node's clocks. A lease needs both: one stops during suspend, and the other can jump. */
export interface DualClockTime {
  readonly at: Instant;
  readonly wallMs: number;
}

export interface PeerTableModules extends ClusterModules {
  readonly self: NodeId;
  /** One entry for each peer, and none for this node. Only `PeerConnections` adds and deletes entries. */
  readonly members: Map<NodeId, KnownMember>;
}

/**
 * What this node knows about one peer: its latest heartbeat response, its clock, its failure detector, and when each of
 * the two last extended the other's configuration lease. `Membership` updates it, and its parts decide from it.
 */
export class KnownMember {
  detector: FailureDetector;
  /** Where the peer last said that it accepts clients. It outlasts the connection. */
  listen: Address | undefined;
  /** Notified while the peer is suspect. Each belongs to a request in flight. */
  readonly subscribers = new InFlight<() => void>();
  /** When the current connection was established, if it replaced one on which the peer was suspect. */
  #recoveredAt: Instant | undefined;
  /** How far the peer's monotonic clock is ahead of this node's; undefined until it has sent a reading. */
  monotonicOffsetMs: number | undefined;
  /** On the current connection. */
  #hasResponded = false;
  /** The peer has announced its shutdown on the current connection. */
  isStopping = false;
  /** The peer has sent one since this node started, on any connection. */
  #hasSentHeartbeat = false;
  /** The peer's latest heartbeat response, on any connection. */
  response: HeartbeatResponse | undefined;
  #sentAt = Number.NEGATIVE_INFINITY;
  #respondedAt = 0;
  clock = new PeerClock();
  /** Since when the failure detector has found the peer slow or unresponsive; undefined if it responds promptly. */
  suspectSince: number | undefined;
  /** The latest check at which it was silent. */
  silentAt: Instant | undefined;
  /** For this node's lease: when it sent the last heartbeat whose response showed no newer configuration. */
  leaseConfirmedAt: DualClockTime | undefined;
  /** When the peer first reported its present version. Its grants for older versions expire a lease time later. */
  versionSeenAt: Instant = 0;
  /** For the peer's lease: when this node last extended it, by reporting its configuration version. */
  leaseGrantedAt: Instant | undefined;
  /** `leaseGrantedAt` as of this node's last configuration change. It limits how long the peer may use the old one. */
  previousLeaseGrantedAt: Instant | undefined;
  /** The smoothed round-trip time of heartbeats on the current connection. */
  roundTripMs: number | undefined;
  /** For how long this process has been stalled since the latest response. */
  #ownStallMs = 0;
  #roundTripMinMs = Number.POSITIVE_INFINITY;
  readonly #options: FailureDetectorOptions;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
    this.detector = new FailureDetector(options);
  }

  /**
   * Resets the connection state. A peer whose previous recovery did not last starts as `late`: on a link that flaps, is
   * saturated or drops large packets, every handshake succeeds, and the requests after it fail.
   */
  connected(now: Instant): void {
    const wasSuspect = this.detector.status(now) !== "prompt";
    const wasBrief =
      this.#recoveredAt !== undefined && this.#respondedAt - this.#recoveredAt < LATE_MS;
    this.#recoveredAt = wasSuspect ? now : undefined;
    this.#hasResponded = false;
    this.isStopping = false;
    this.roundTripMs = undefined;
    this.detector = new FailureDetector(this.#options);
    if (wasSuspect && wasBrief) this.detector.beginProbation(now);
  }

  recordOwnStall(stalledMs: number, now: Instant): void {
    this.detector.discountStall(stalledMs, now);
    this.#ownStallMs += stalledMs;
  }

  get isDistant(): boolean {
    return this.#roundTripMinMs >= DISTANT_MS && !this.isCongested;
  }

  /** Whether heartbeats are queueing, in the peer, the network or this node. */
  get isCongested(): boolean {
    if (this.roundTripMs === undefined || this.detector.isSilent) return true;
    const recentMs = Math.max(this.roundTripMs, this.#respondedAt - this.#sentAt);
    return recentMs + this.#ownStallMs > this.#roundTripMinMs + CONGESTED_MS;
  }

  /** Whether the latest heartbeat was sent within the period, and took less than half of it. */
  wasQuickDuring(from: Instant, to: Instant): boolean {
    return this.#sentAt >= from && this.#respondedAt - this.#sentAt < (to - from) / 2;
  }

  /** While a backlog delays suspicion, a recent heartbeat must show that the requests before it have arrived. */
  isInSync(now: Instant): boolean {
    const timeoutMs = this.detector.suspectAfterMsMax;
    if (this.response?.resynchronising !== false) return false;
    return timeoutMs === this.#options.peerSuspectAfterMaxMs || this.#sentAt >= now - timeoutMs;
  }

  /** The peer has sent a heartbeat. */
  recordRequest(): void {
    this.#hasSentHeartbeat = true;
  }

  signals(isConnected: boolean, clock: Pick<Clock, "now">): LivenessSignals {
    const { detector } = this;
    return {
      isConnected,
      hasResponded: this.#hasResponded,
      hasSentHeartbeat: this.#hasSentHeartbeat,
      // Every quorum round calls this for each replica, and reading the clock would be most of its cost.
      status: detector.isUnsuspected ? "prompt" : detector.status(clock.now()),
    };
  }

  /** Must be called often, like {@link FailureDetector.evaluate}. */
  evaluate(now: number, hasBacklog: boolean): PeerStatus {
    this.detector.evaluate(now, hasBacklog);
    const status = this.detector.status(now);
    if (status === "prompt") this.suspectSince = undefined;
    else this.suspectSince ??= now;
    return status;
  }

  /**
   * Translates an instant of this node's monotonic clock to the peer's, erring on the early side. If the peer's last
   * response said 5,000 and arrived 300 ms after the instant, its clock showed at least 4,700 at the instant.
   *
   * @returns undefined until the peer has responded
   */
  readingBefore(instant: Instant): number | undefined {
    const reading = this.response?.now;
    return reading === undefined ? undefined : reading - Math.max(0, this.#respondedAt - instant);
  }

  /** @param version the version of this node's cluster configuration */
  recordResponse(
    { response, sentAt, respondedAt, sentWallMs }: ReceivedHeartbeat,
    version: number,
  ): void {
    const { configVersion } = response;
    // The peer knows no newer configuration, which extends this node's lease. A peer reports version 0 while it does
    // not know whether its own is current.
    if (configVersion > 0 && configVersion <= version) {
      this.leaseConfirmedAt = { at: sentAt, wallMs: sentWallMs };
    }
    if (configVersion !== this.response?.configVersion) this.versionSeenAt = respondedAt;
    const before = this.response?.directory;
    const { directory } = response;
    if (before === undefined || !isSameRun(before, directory)) this.#onRestarted();
    else this.#recordCommits(directory.position - before.position, { sentAt, respondedAt });
    const sample = { reading: response.now, sentAt, respondedAt };
    this.monotonicOffsetMs = nextMonotonicOffsetMs(this.monotonicOffsetMs, sample);
    this.#hasResponded = true;
    this.response = response;
    this.#ownStallMs = 0;
    this.#sentAt = sentAt;
    this.#respondedAt = respondedAt;
    this.clock.add({ sentAt, respondedAt, wallMs: response.wallMs });
    const tookMs = respondedAt - sentAt;
    this.#roundTripMinMs = Math.min(this.#roundTripMinMs + ROUND_TRIP_MIN_DRIFT_MS, tookMs);
    this.roundTripMs ??= tookMs;
    this.roundTripMs += ROUND_TRIP_WEIGHT * (tookMs - this.roundTripMs);
  }

  /** A new process may have a different clock, and its predecessor's silence was no fault of the link. */
  #onRestarted(): void {
    this.clock = new PeerClock();
    if (this.#recoveredAt !== undefined) this.detector.endProbation();
    this.#recoveredAt = undefined;
  }

  /**
   * While the peer syncs batches, a slow write is only queued behind others, so the failure detector restarts that
   * write's timer.
   *
   * @param batches how many the peer has synced since its previous response
   */
  #recordCommits(
    batches: number,
    { sentAt, respondedAt }: Pick<ReceivedHeartbeat, "sentAt" | "respondedAt">,
  ): void {
    if (batches > 0) this.detector.recordCommit(sentAt);
    const isFastDisk = batches * FAST_BATCH_MS >= respondedAt - this.#respondedAt;
    if (isFastDisk) this.detector.recordFastCommit(sentAt);
  }
}

/** Whether both states are from the same process. */
function isSameRun(before: DirectoryState, now: DirectoryState): boolean {
  return before.directoryId === now.directoryId && before.startEpoch === now.startEpoch;
}
