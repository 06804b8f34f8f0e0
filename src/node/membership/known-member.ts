import { PeerClock } from "../../core/membership/peer-clock.ts";
import type { Signs } from "../../core/membership/presence.ts";
import { Suspicion } from "../../core/membership/suspicion.ts";
import type { Standing, SuspicionOptions } from "../../core/membership/suspicion.ts";
import type { DirectoryState, HeartbeatAnswer } from "../../core/messages/heartbeat.ts";
import type { Clock, Instant } from "../../ports/clock.ts";

/** The weight of the newest round trip in the smoothed one. */
const ROUND_TRIP_WEIGHT = 0.25;
/** A disk that takes no longer for a batch than this, on average, holds nobody up. */
const QUICK_BATCH_MS = 50;

/** One answered heartbeat, on this node's monotonic clock. */
export interface Heard {
  readonly answer: HeartbeatAnswer;
  readonly sentAt: number;
  readonly answeredAt: number;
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
  suspicion: Suspicion;
  #hasAnswered = false;
  /** The peer has said on the present connection that it is about to end. */
  isStopping = false;
  #hasAsked = false;
  /** The peer's last answer, on whatever connection. */
  answer: HeartbeatAnswer | undefined;
  #answeredAt = 0;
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
  readonly #options: SuspicionOptions;

  constructor(options: SuspicionOptions) {
    this.#options = options;
    this.suspicion = new Suspicion(options);
  }

  /** Starts anew: how the peer behaved on another connection says nothing about this one. */
  connected(): void {
    this.#hasAnswered = false;
    this.isStopping = false;
    this.roundTripMs = undefined;
    this.suspicion = new Suspicion(this.#options);
  }

  /** The peer has sent a heartbeat. */
  asked(): void {
    this.#hasAsked = true;
  }

  signs(isConnected: boolean, clock: Pick<Clock, "now">): Signs {
    const { suspicion } = this;
    return {
      isConnected,
      hasAnswered: this.#hasAnswered,
      hasAsked: this.#hasAsked,
      // Every round asks this of each replica, and reading the clock would be most of it.
      standing: suspicion.isSpotless ? "prompt" : suspicion.standing(clock.now()),
    };
  }

  /** Must be called often, like {@link Suspicion.judge}. */
  judge(now: number): Standing {
    this.suspicion.judge(now);
    const standing = this.suspicion.standing(now);
    if (standing === "prompt") this.suspectSince = undefined;
    else this.suspectSince ??= now;
    return standing;
  }

  /** @param version of this node's cluster document */
  heard({ answer, sentAt, answeredAt, sentWallMs }: Heard, version: number): void {
    const { documentVersion } = answer;
    if (documentVersion > 0 && documentVersion <= version) {
      this.confirmed = { at: sentAt, wallMs: sentWallMs };
    }
    if (documentVersion !== this.answer?.documentVersion) this.hasSince = answeredAt;
    const before = this.answer?.directory;
    const { directory } = answer;
    if (before === undefined || !isSameRun(before, directory)) this.clock = new PeerClock();
    else {
      const quickMs = (directory.position - before.position) * QUICK_BATCH_MS;
      if (quickMs > 0) this.suspicion.stored(sentAt);
      if (quickMs >= answeredAt - this.#answeredAt) this.suspicion.storedQuickly(sentAt);
    }
    this.#hasAnswered = true;
    this.answer = answer;
    this.#answeredAt = answeredAt;
    this.clock.add({ sentAt, answeredAt, wallMs: answer.wallMs });
    const tookMs = answeredAt - sentAt;
    this.roundTripMs ??= tookMs;
    this.roundTripMs += ROUND_TRIP_WEIGHT * (tookMs - this.roundTripMs);
  }
}

/** A restarted peer may have a new clock, so its clock is measured anew. */
function isSameRun(before: DirectoryState, now: DirectoryState): boolean {
  return before.directoryId === now.directoryId && before.startEpoch === now.startEpoch;
}
