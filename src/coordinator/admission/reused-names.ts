import { generationOf, type BucketNames } from "../../core/buckets/removals.ts";
import type { BucketName } from "../../core/ids.ts";
import { sleep, type Clock, type Instant } from "../../ports/clock.ts";
import type { RequestArrival, SentRequest } from "../../ports/operations.ts";

/** The close of an abandoned connection follows its request, and is read in a later turn of the event loop. */
const CLOSE_WAIT_MS = 20;
/** How many removed names are remembered. */
const REMOVED_NAMES_MAX = 1_024;

/**
 * Recognises a client's request that may have been meant for an earlier bucket of the same name
 * (docs/design/002-buckets.md).
 *
 * For example, a PUT waits in the socket of a paused node, and its client retries it elsewhere. An operator then
 * removes the bucket and creates it again. When the node resumes, the PUT would put an old value into the new bucket,
 * and its write id cannot stop it, because the old bucket's ids are gone.
 *
 * A request is refused if it may have been sent before this node learned of the new bucket, and there is also a sign of
 * delay: it was received before that, the process was paused, or its client has closed the connection. A name
 * that no removed bucket had is exempt, as far back as this process has seen every removal.
 */
export class ReusedNames {
  readonly #clock: Clock;
  #config: BucketNames;
  /**
   * By bucket: a request from before this may have been meant for a predecessor. Only buckets that were created after
   * some removal are listed, which have a generation. Memory suffices: no connection outlives a restart.
   */
  readonly #ambiguousUntil = new Map<BucketName, Instant>();
  /** When this process learned of the latest removals, oldest first. */
  readonly #removedAt = new Map<BucketName, Instant>();
  /** `#removedAt` has every removal since then. */
  #completeSince: Instant;
  readonly #closeWaits = new WeakMap<RequestArrival, Promise<void>>();

  constructor(config: BucketNames, clock: Clock) {
    this.#config = config;
    this.#clock = clock;
    this.#completeSince = clock.now();
    for (const name of [...(config.removals?.recent ?? []), ...config.removed])
      this.#removedAt.set(name, this.#completeSince);
  }

  /** Call this in the synchronous step in which the configuration becomes current. */
  onConfig(config: BucketNames): void {
    const now = this.#clock.now();
    this.#noteRemovals(config, now);
    for (const name of this.#ambiguousUntil.keys())
      if (!config.buckets.has(name)) this.#ambiguousUntil.delete(name);
    for (const [name, generation] of config.removals?.generations ?? [])
      if (generationOf(this.#config, name) !== generation)
        this.#ambiguousUntil.set(name, this.#removedAt.has(name) ? now : this.#completeSince);
    this.#config = config;
  }

  /**
   * Waits until a client's close would have been read, which {@link isDelayed} needs.
   *
   * @returns undefined unless the request may be older than its bucket. The steps of a batch share one wait.
   */
  awaitClientClose(request: SentRequest): Promise<void> | undefined {
    const { arrival } = request;
    if (arrival === undefined || !this.#mayPredate(request)) return undefined;
    return this.#closeWaits.getOrInsertComputed(arrival, () => sleep(this.#clock, CLOSE_WAIT_MS));
  }

  /**
   * Whether to refuse the request. That needs a sign of delay, because `sentAfter` is only a lower bound on when the
   * client sent it. By itself it would refuse the first request on every connection that is older than the bucket.
   */
  isDelayed(request: SentRequest): boolean {
    if (!this.#mayPredate(request)) return false;
    const { arrival, bucket } = request;
    // Without a record of how the request arrived, a delay cannot be ruled out.
    if (arrival === undefined || arrival.showsDelay) return true;
    return this.#isBefore(arrival.receivedAt, bucket);
  }

  #noteRemovals({ removals, removed, version }: BucketNames, now: Instant): void {
    const before = this.#config;
    // The skipped versions may have created and removed any name.
    if (version > before.version + 1 && removals?.last !== before.removals?.last)
      this.#completeSince = now;
    for (const name of removed) {
      if (before.removed.has(name)) continue;
      this.#removedAt.delete(name);
      this.#removedAt.set(name, now);
    }
    for (const [name, at] of this.#removedAt) {
      if (this.#removedAt.size <= REMOVED_NAMES_MAX) break;
      this.#removedAt.delete(name);
      this.#completeSince = Math.max(this.#completeSince, at);
    }
  }

  #mayPredate({ bucket, sentAfter }: SentRequest): boolean {
    return (
      this.#ambiguousUntil.size > 0 && sentAfter !== undefined && this.#isBefore(sentAfter, bucket)
    );
  }

  #isBefore(instant: Instant, bucket: BucketName): boolean {
    return instant < (this.#ambiguousUntil.get(bucket) ?? Number.NEGATIVE_INFINITY);
  }
}
