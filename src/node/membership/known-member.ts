import { PeerClock } from "../../core/membership/peer-clock.ts";
import type { LivenessSignals } from "../../core/membership/liveness.ts";
import { FailureDetector } from "../../core/membership/failure-detector.ts";
import type { PeerStatus, FailureDetectorOptions } from "../../core/membership/failure-detector.ts";
import type { DirectoryState, HeartbeatResponse } from "../../core/messages/heartbeat.ts";
import type { Clock, Instant } from "../../ports/clock.ts";

/** The weight of the newest round trip in the smoothed one. */
const ROUND_TRIP_WEIGHT = 0.25;
/** A disk that takes no longer for a batch than this, on average, holds nobody up. */
const QUICK_BATCH_MS = 50;

/** One answered heartbeat, on this node's monotonic clock. */
export interface Heard {
  readonly answer: HeartbeatResponse;
  readonly sentAt: number;
  readonly respondedAt: number;
  /** This node's wall clock when it was sent. */
  readonly sentWallMs: number;
}

/** A moment on both clocks of this node. */
export interface Moment {
  readonly at: Instant;
  readonly wallMs: number;
}

/** What this node knows of one other member from its connection to it. */
export class KnownMember {
  suspicion: FailureDetector;
  #hasResponded = false;
  /** The peer has said on the present connection that it is about to end. */
  isStopping = false;
  #hasAsked = false;
  /** The peer's last answer, on whatever connection. */
  answer: HeartbeatResponse | undefined;
  #respondedAt = 0;
  clock = new PeerClock();
  /** Since when the peer has been under suspicion; undefined: it is prompt. */
  suspectSince: number | undefined;
  /** When this node last asked, and was told that the peer knows no newer cluster document. */
  confirmed: Moment | undefined;
  /** Since when the peer has had its version of the cluster document, as far as this node knows. */
  hasSince: Instant = 0;
  /** When this node last told the peer which document it has. */
  toldAt: Instant | undefined;
  /** The same of the document before the present one. */
  toldFormerAt: Instant | undefined;
  /** Smoothed round trip of the heartbeats on the present connection. */
  roundTripMs: number | undefined;
  readonly #options: FailureDetectorOptions;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
    this.suspicion = new FailureDetector(options);
  }

  /** Starts anew: how the peer behaved on another connection says nothing about this one. */
  connected(): void {
    this.#hasResponded = false;
    this.isStopping = false;
    this.roundTripMs = undefined;
    this.suspicion = new FailureDetector(this.#options);
  }

  /** The peer has sent a heartbeat. */
  asked(): void {
    this.#hasAsked = true;
  }

  signs(isConnected: boolean, clock: Pick<Clock, "now">): LivenessSignals {
    const { suspicion } = this;
    return {
      isConnected,
      hasResponded: this.#hasResponded,
      hasAsked: this.#hasAsked,
      // Every round asks this of each replica, and reading the clock would be most of it.
      standing: suspicion.isSpotless ? "prompt" : suspicion.standing(clock.now()),
    };
  }

  /** Must be called often, like {@link FailureDetector.judge}. */
  judge(now: number): PeerStatus {
    this.suspicion.judge(now);
    const standing = this.suspicion.standing(now);
    if (standing === "prompt") this.suspectSince = undefined;
    else this.suspectSince ??= now;
    return standing;
  }

  /** @param version of this node's cluster document */
  heard({ answer, sentAt, respondedAt, sentWallMs }: Heard, version: number): void {
    const { documentVersion } = answer;
    if (documentVersion > 0 && documentVersion <= version) {
      this.confirmed = { at: sentAt, wallMs: sentWallMs };
    }
    if (documentVersion !== this.answer?.documentVersion) this.hasSince = respondedAt;
    const before = this.answer?.directory;
    const { directory } = answer;
    if (before === undefined || !isSameRun(before, directory)) this.clock = new PeerClock();
    else {
      const quickMs = (directory.position - before.position) * QUICK_BATCH_MS;
      if (quickMs > 0) this.suspicion.stored(sentAt);
      if (quickMs >= respondedAt - this.#respondedAt) this.suspicion.storedQuickly(sentAt);
    }
    this.#hasResponded = true;
    this.answer = answer;
    this.#respondedAt = respondedAt;
    this.clock.add({ sentAt, respondedAt, wallMs: answer.wallMs });
    const tookMs = respondedAt - sentAt;
    this.roundTripMs ??= tookMs;
    this.roundTripMs += ROUND_TRIP_WEIGHT * (tookMs - this.roundTripMs);
  }
}

/** A restarted peer may have a new clock, so its clock is measured anew. */
function isSameRun(before: DirectoryState, now: DirectoryState): boolean {
  return before.directoryId === now.directoryId && before.startEpoch === now.startEpoch;
}
