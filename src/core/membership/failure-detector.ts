import { InFlight } from "../limits/in-flight.ts";
import { RecentTimes } from "../limits/recent-times.ts";

/**
 * `silent`: the peer owes answers and has given none for longer than its past explains. `late`: it
 * answers, but not always, or not in time.
 */
export type PeerStatus = "silent" | "late" | "prompt";

/** What operators are told of such a peer. `kv status` tells by it whether clients may be waiting. */
export const LATE_PEER = "it answers late, or not every request";
export const SILENT_PEER = "it leaves requests unanswered";

export interface FailureDetectorOptions {
  readonly peerSuspectAfterMinMs: number;
  readonly peerSuspectAfterMaxMs: number;
}

const WINDOW = 64;
/** With fewer answers nothing is concluded, and the longest patience applies. */
const SAMPLES_LEAST = 8;
/**
 * Standard deviations above the mean at which an answer is overdue: φ = 8 for a normal distribution
 * (Hayashibara et al., "The φ Accrual Failure Detector", 2004).
 */
const OVERDUE_DEVIATIONS = 5.6;
/** The least deviation that is assumed, as a share of the mean: even answers that took equally long so far may vary. */
const DEVIATION_LEAST_SHARE = 0.25;
/** How long a peer that was late is asked after the others: it may answer heartbeats but no reads. */
const LATE_MS = 5_000;

/**
 * What a request may wait for without any fault of the peer. `key`: it is answered after all others for the same key
 * that came before it. `disk`: it brings a large value, and others are stored before it.
 */
export type DetectorThresholds = "key" | "disk";

interface Request {
  readonly sentAt: number;
  readonly waitsFor: DetectorThresholds | undefined;
}

/**
 * Judges one peer on one connection by the requests that it leaves unanswered, heartbeats and operations alike:
 * a peer that is asked nothing owes nothing. Times are the caller's monotonic milliseconds. A wrong verdict
 * costs time, never correctness.
 */
export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #times = new RecentTimes(WINDOW);
  readonly #unanswered = new InFlight<Request>();
  /** When the peer's disk was last known to be quick. */
  #quickAt = Number.NEGATIVE_INFINITY;
  /** When it was last known to have stored something. */
  #storedAt = Number.NEGATIVE_INFINITY;
  /** Since when the peer has owed an answer and said nothing. */
  #silentSince: number | undefined;
  #silent = false;
  #lateUntil = Number.NEGATIVE_INFINITY;
  /** Requests sent before this moment were held up by something that is over, and say nothing about the present. */
  #judgedSince = Number.NEGATIVE_INFINITY;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
  }

  get inFlight(): number {
    return this.#unanswered.size;
  }

  get isSilent(): boolean {
    return this.#silent;
  }

  /** The peer is prompt, whatever time it is. */
  get isSpotless(): boolean {
    return !this.#silent && this.#lateUntil === Number.NEGATIVE_INFINITY;
  }

  /** @returns the id by which the caller reports what becomes of this request. */
  sent(now: number, waitsFor?: DetectorThresholds): number {
    this.#silentSince ??= now;
    return this.#unanswered.add({ sentAt: now, waitsFor });
  }

  /** The peer's disk was quick at this moment: if requests queued there until then, their key was busy, not the peer. */
  storedQuickly(at: number): void {
    this.#quickAt = at;
  }

  /** The peer's disk has completed something by this moment: large values that wait there wait for others. */
  stored(at: number): void {
    this.#storedAt = at;
  }

  /** The request never left: the peer owes nothing for it. */
  unsent(id: number): void {
    const sentAt = this.#unanswered.take(id)?.sentAt;
    if (this.#unanswered.size === 0 && this.#silentSince === sentAt) this.#silentSince = undefined;
  }

  answered(id: number, now: number): void {
    const request = this.#unanswered.take(id);
    if (request === undefined) return;
    this.#silentSince = this.#unanswered.size > 0 ? now : undefined;
    if (this.#silent) {
      this.#silent = false;
      this.#judgedSince = now;
      return;
    }
    if (request.sentAt < this.#judgedSince) return;
    if (request.waitsFor === undefined) this.#times.add(now - request.sentAt);
    if (this.#owedMs(request, now) > this.#options.peerSuspectAfterMaxMs) {
      this.#lateUntil = now + LATE_MS;
    }
  }

  /** The caller no longer waits for the answer, but the peer still owes it. */
  ended(id: number, now: number): void {
    const request = this.#unanswered.take(id);
    if (request === undefined) return;
    if (this.#silent || request.sentAt < this.#judgedSince) return;
    const patienceMs =
      request.waitsFor === undefined ? this.patienceMs() : this.#options.peerSuspectAfterMaxMs;
    if (this.#owedMs(request, now) > patienceMs) this.#lateUntil = now + LATE_MS;
  }

  /** This node itself was held up for `heldUpMs`: the silence in that time was not the peer's. */
  excuse(heldUpMs: number, now: number): void {
    if (this.#silentSince !== undefined) {
      this.#silentSince = Math.min(now, this.#silentSince + heldUpMs);
    }
    this.#judgedSince = now;
  }

  /** Must be called often, because a peer is found silent only here. */
  judge(now: number): void {
    if (now >= this.#lateUntil) this.#lateUntil = Number.NEGATIVE_INFINITY;
    if (this.#silentSince !== undefined && now - this.#silentSince > this.patienceMs()) {
      this.#silent = true;
    }
    // A silent peer is judged by what it does next: once it answers again, it is prompt again.
    if (this.#silent) return;
    const isLate = this.#unanswered
      .entries()
      .some(
        ([, request]) =>
          request.sentAt >= this.#judgedSince &&
          this.#owedMs(request, now) > this.#options.peerSuspectAfterMaxMs,
      );
    if (isLate) this.#lateUntil = now + LATE_MS;
  }

  standing(now: number): PeerStatus {
    if (this.#silent) return "silent";
    return now < this.#lateUntil ? "late" : "prompt";
  }

  /** How long an answer may take before it is overdue. */
  patienceMs(): number {
    const { peerSuspectAfterMinMs, peerSuspectAfterMaxMs } = this.#options;
    if (this.#times.count < SAMPLES_LEAST) return peerSuspectAfterMaxMs;
    const mean = this.#times.mean();
    const deviation = Math.max(this.#times.deviation(), mean * DEVIATION_LEAST_SHARE);
    const overdue = mean + OVERDUE_DEVIATIONS * deviation;
    return Math.min(peerSuspectAfterMaxMs, Math.max(peerSuspectAfterMinMs, overdue));
  }

  /** For how long the answer may be the peer's fault. */
  #owedMs({ sentAt, waitsFor }: Request, now: number): number {
    if (waitsFor === undefined) return now - sentAt;
    return now - Math.max(sentAt, waitsFor === "key" ? this.#quickAt : this.#storedAt);
  }
}
