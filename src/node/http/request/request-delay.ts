import type { Instant } from "../../../ports/clock.ts";
import { awaitSocketReads, CLOSE_WAIT_MS, STALL_MS_MIN } from "../../io/pause-detector.ts";
import type { SendTimes } from "./send-times.ts";

/**
 * Tracks whether this node has held a request up: in a socket while a process stalled, or in a queue. Only then does a
 * closed connection count as a client that gave up, because it may also be a half-close.
 */
export class RequestDelay {
  readonly #sendTimes: SendTimes;
  readonly #sentAfter: Instant;
  readonly #earlierStallEndedAt: Instant | undefined;
  #waitingSince: Instant;
  /** When the request's last byte was read. */
  #readAt: Instant;
  /** The latest wait for a close covers the stalls and uploads that had ended by this instant. */
  #closeAwaitedSince: Instant = Number.NEGATIVE_INFINITY;
  #closeWait: Promise<void> | undefined;

  /** @param stallEndedAt of the worker process that has relayed the request, or of its connection's wait */
  constructor(
    {
      now,
      sentAfter,
      stallEndedAt,
    }: { now: Instant; sentAfter: Instant; stallEndedAt: Instant | undefined },
    sendTimes: SendTimes,
  ) {
    this.#sendTimes = sendTimes;
    this.#sentAfter = sentAfter;
    this.#earlierStallEndedAt = stallEndedAt ?? sendTimes.stallEndedAt(now);
    this.#waitingSince = now;
    this.#readAt = now;
  }

  /** The end of a stall through which the request may have waited. */
  get stallEndedAt(): Instant | undefined {
    return this.#stallBefore(this.#sendTimes.now());
  }

  get isHeldUp(): boolean {
    const now = this.#sendTimes.now();
    return now - this.#waitingSince >= STALL_MS_MIN || this.#stallBefore(now) !== undefined;
  }

  /**
   * Leaves out a wait that is the client's own doing, for its upload or its earlier pipelined requests.
   * @returns the function that ends the wait
   */
  beginClientWait(): () => void {
    const begun = this.#sendTimes.now();
    return () => {
      this.#readAt = this.#sendTimes.now();
      this.#waitingSince += this.#readAt - begun;
    };
  }

  /**
   * Waits until a close that is queued behind the request has been read. The writes of a batch share one wait, unless
   * the process stalls again between them.
   *
   * @returns undefined unless the request was held up, and the close may still be unread
   */
  awaitClose(): Promise<void> | undefined {
    if (!this.isHeldUp) return undefined;
    const { clock } = this.#sendTimes;
    const now = clock.now();
    const resumedAt = this.#stallBefore(now) ?? this.#readAt;
    const since = Math.max(resumedAt, this.#readAt);
    if (since <= this.#closeAwaitedSince) return this.#closeWait;
    this.#closeAwaitedSince = since;
    // A connection that was in use since the stall has no backlog, so its client need not be slowed down.
    const hasBacklog = this.#sentAfter <= resumedAt || now - this.#waitingSince >= STALL_MS_MIN;
    const wait = awaitSocketReads(clock, hasBacklog ? since + CLOSE_WAIT_MS - now : 0).then(() => {
      if (this.#closeWait === wait) this.#closeWait = undefined;
    });
    return (this.#closeWait = wait);
  }

  #stallBefore(now: Instant): Instant | undefined {
    return this.#sendTimes.stallEndedAt(now) ?? this.#earlierStallEndedAt;
  }
}
