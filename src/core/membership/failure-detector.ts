import { InFlight } from "../limits/in-flight.ts";
import { RecentTimes } from "../limits/recent-times.ts";
import type { QueueingCause } from "../messages/request.ts";

/**
 * `silent`: the peer has requests pending and has not responded for longer than its history explains. `late`: it
 * responds, but not to every request, or not in time.
 */
export type PeerStatus = "silent" | "late" | "prompt";

/**
 * The reason reported for a slow peer. `kv status` and the console compare it across releases, so its wording is fixed.
 */
export const LATE_PEER = "it answers late, or not every request";
export const SILENT_PEER = "it leaves requests unanswered";

export interface FailureDetectorOptions {
  readonly peerSuspectAfterMinMs: number;
  readonly peerSuspectAfterMaxMs: number;
}

/** The number of recent response times from which `overdueAfterMs` is computed. */
const WINDOW = 64;
/** With fewer samples, the maximum timeout applies. */
const SAMPLES_MIN = 8;
/**
 * Standard deviations above the mean at which a response is overdue: φ = 8 for a normal distribution (Hayashibara et
 * al., "The φ Accrual Failure Detector", 2004).
 */
const OVERDUE_DEVIATIONS = 5.6;
/**
 * The minimum assumed deviation, as a fraction of the mean, since response times that were constant so far may vary.
 */
const DEVIATION_SHARE_MIN = 0.25;
/** How long a peer stays `late`. It may respond to heartbeats but not to reads, so one response does not clear it. */
export const LATE_MS = 5_000;

/** A node that stalls this often is short of CPU time, and so probably are its peers. */
const STARVED = { stallsMin: 3, gapMsMax: 2_000 };
/** The peers of a node with a backlog share its load, and their garbage collections can then last a second. */
const BACKLOG_TIMEOUT_FACTOR = 2.5;

interface Request {
  readonly sentAt: number;
  /**
   * What it may queue behind on a healthy peer: earlier requests for its `key`, or large values on the `disk`. Its
   * response time then says little about the peer, and is not sampled.
   */
  readonly waitsFor: QueueingCause | undefined;
}

/**
 * The failure detector for one peer on one connection. It watches the pending requests, both heartbeats and
 * operations, so a peer that is sent none is not suspected. There are two verdicts against a peer:
 *
 * - `silent`: no response at all has arrived for `overdueAfterMs`, which adapts to the recent response times. The next
 *   response ends it.
 * - `late`: responses arrive, but one request took longer than {@link suspectAfterMsMax}, or was abandoned when
 *   already overdue. This lasts for {@link LATE_MS}.
 *
 * Times are the caller's monotonic milliseconds. Suspecting a healthy peer only costs time. But failing to suspect one
 * is unsafe: a repair that is stuck in a stalled connection could bring back a deleted value once its tombstone is
 * gone. `TombstoneGc` stops while any peer is suspected, and relies on that happening within `suspectAfterMsMax`.
 */
export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #times = new RecentTimes(WINDOW);
  readonly #pending = new InFlight<Request>();
  /** When the peer's disk was last known to be fast. */
  #fastCommitAt = Number.NEGATIVE_INFINITY;
  /** When it was last known to have stored something. */
  #commitAt = Number.NEGATIVE_INFINITY;
  /** Since when the peer has had requests pending without sending any response. */
  #silentSince: number | undefined;
  #silent = false;
  #lateUntil = Number.NEGATIVE_INFINITY;
  /** When the last stall of the peer, or of this node, ended. Requests sent before that are ignored. */
  #stallEndedAt = Number.NEGATIVE_INFINITY;
  /** This node's latest series of stalls. */
  #ownStalls = { count: 0, lastAt: Number.NEGATIVE_INFINITY };
  /** The longest timeout that the latest evaluation could apply. */
  suspectAfterMsMax: number;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
    this.suspectAfterMsMax = options.peerSuspectAfterMaxMs;
  }

  get inFlight(): number {
    return this.#pending.size;
  }

  get isSilent(): boolean {
    return this.#silent;
  }

  /** undefined unless the status is `silent`. */
  get silentSince(): number | undefined {
    return this.#silent ? this.#silentSince : undefined;
  }

  /** Whether the status is `prompt` regardless of the current time. */
  get isUnsuspected(): boolean {
    return !this.#silent && this.#lateUntil === Number.NEGATIVE_INFINITY;
  }

  /** @returns the id with which the caller reports the request's result */
  recordSent(now: number, waitsFor?: QueueingCause): number {
    this.#silentSince ??= now;
    return this.#pending.add({ sentAt: now, waitsFor });
  }

  /**
   * Records that the peer's disk was fast up to this moment. A request that waits for its `key` is then timed only from
   * here: so far it was queued behind other writes of that key, which says nothing against the peer.
   */
  recordFastCommit(at: number): void {
    this.#fastCommitAt = at;
  }

  /**
   * Records that the peer's disk was making progress, at any speed, up to this moment. A request that waits for the
   * `disk` is then timed only from here: so far it was queued behind other writes.
   */
  recordCommit(at: number): void {
    this.#commitAt = at;
  }

  /** The request was never sent, so no response is due. */
  recordNotSent(id: number): void {
    const sentAt = this.#pending.take(id)?.sentAt;
    // If an earlier request began the silence, it goes on, even if the caller has abandoned that request.
    if (this.#pending.size === 0 && this.#silentSince === sentAt) this.#silentSince = undefined;
  }

  recordResponse(id: number, now: number): void {
    const request = this.#pending.take(id);
    if (request === undefined) return;
    this.#silentSince = this.#pending.size > 0 ? now : undefined;
    if (this.#silent) {
      // The peer's stall has ended. Requests that it delayed must not make the peer `late`, or skew the samples.
      this.#silent = false;
      this.#stallEndedAt = now;
      return;
    }
    if (request.sentAt < this.#stallEndedAt) return;
    if (request.waitsFor === undefined) this.#times.add(now - request.sentAt);
    if (this.#isLate(request, now)) this.#lateUntil = now + LATE_MS;
  }

  /** A part of a streamed response ends a silence as a response does, but its request is still pending. */
  recordPart(now: number): void {
    this.#silentSince = this.#pending.size > 0 ? now : undefined;
    if (this.#silent) this.#stallEndedAt = now;
    this.#silent = false;
  }

  /** The caller has stopped waiting for the response. The request still counts against the peer. */
  recordAbandoned(id: number, now: number): void {
    const request = this.#pending.take(id);
    if (request === undefined) return;
    if (this.#silent || request.sentAt < this.#stallEndedAt) return;
    // A request that may queue is not sampled, so the adaptive limit says nothing about it.
    const overdueAfterMs =
      request.waitsFor === undefined ? this.overdueAfterMs() : this.suspectAfterMsMax;
    if (this.#attributableMs(request, now) > overdueAfterMs) this.#lateUntil = now + LATE_MS;
  }

  /** Makes the peer `late` for {@link LATE_MS}, because of how its earlier connections went. */
  beginProbation(now: number): void {
    this.#lateUntil = now + LATE_MS;
  }

  endProbation(): void {
    this.#lateUntil = Number.NEGATIVE_INFINITY;
  }

  /** Discounts `stalledMs` during which this node itself was stalled, so that the peer is not blamed for it. */
  discountStall(stalledMs: number, now: number): void {
    if (this.#silentSince !== undefined) {
      this.#silentSince = Math.min(now, this.#silentSince + stalledMs);
    }
    this.#stallEndedAt = now;
    this.#ownStalls = { count: this.#ownStalls.count + 1, lastAt: now };
  }

  /** Must be called frequently, because only this method marks a peer as `silent`. */
  evaluate(now: number, hasBacklog = false): void {
    const factor = hasBacklog ? BACKLOG_TIMEOUT_FACTOR : 1;
    this.suspectAfterMsMax = this.#options.peerSuspectAfterMaxMs * factor;
    if (now - this.#ownStalls.lastAt > STARVED.gapMsMax) this.#ownStalls.count = 0;
    // Resetting an ended `late` lets `isUnsuspected` answer without a clock.
    if (now >= this.#lateUntil) this.#lateUntil = Number.NEGATIVE_INFINITY;
    if (this.#silentSince !== undefined && now - this.#silentSince > this.overdueAfterMs()) {
      this.#silent = true;
    }
    // A `silent` peer is not also marked as `late`, so that its next response can make it `prompt` again.
    if (this.#silent) return;
    const hasLateRequest = this.#pending
      .entries()
      .some(([, request]) => this.#isLate(request, now));
    if (hasLateRequest) this.#lateUntil = now + LATE_MS;
  }

  status(now: number): PeerStatus {
    if (this.#silent) return "silent";
    return now < this.#lateUntil ? "late" : "prompt";
  }

  /** How long a response may take before it is overdue. */
  overdueAfterMs(): number {
    const { peerSuspectAfterMinMs, peerSuspectAfterMaxMs } = this.#options;
    if (this.suspectAfterMsMax > peerSuspectAfterMaxMs) return this.suspectAfterMsMax;
    // A starved node has no current samples either, because it discards those that span a stall.
    const isStarved = this.#ownStalls.count >= STARVED.stallsMin;
    if (this.#times.count < SAMPLES_MIN || isStarved) return peerSuspectAfterMaxMs;
    const mean = this.#times.mean();
    const deviation = Math.max(this.#times.deviation(), mean * DEVIATION_SHARE_MIN);
    const overdue = mean + OVERDUE_DEVIATIONS * deviation;
    return Math.min(peerSuspectAfterMaxMs, Math.max(peerSuspectAfterMinMs, overdue));
  }

  #isLate(request: Request, now: number): boolean {
    if (request.sentAt < this.#stallEndedAt) return false;
    return this.#attributableMs(request, now) > this.suspectAfterMsMax;
  }

  /** The part of the request's wait that is attributable to the peer. */
  #attributableMs({ sentAt, waitsFor }: Request, now: number): number {
    if (waitsFor === undefined) return now - sentAt;
    return now - Math.max(sentAt, waitsFor === "key" ? this.#fastCommitAt : this.#commitAt);
  }
}
