import { generationOf, type BucketNames } from "../../core/buckets/removals.ts";
import type { BucketName } from "../../core/ids.ts";
import { sleep, type Clock, type Instant } from "../../ports/clock.ts";
import type { SentRequest } from "../../ports/operations.ts";

/** The close of an abandoned connection follows its request, and is read in a later turn of the event loop. */
const CLOSE_WAIT_MS = 20;

/**
 * Recognises a client's request that may have been meant for an earlier bucket of the same name
 * (docs/design/002-buckets.md).
 *
 * For example, a PUT waits in the socket of a paused node, and its client retries it elsewhere. An operator then
 * removes the bucket and creates it again. When the node resumes, the PUT would put an old value into the new bucket,
 * and its write id cannot stop it, because the old bucket's ids are gone.
 *
 * A request is refused if it may have been sent before this node learned of the new bucket, and there is also a sign of
 * delay: it was received before that, the process was paused, or its client has closed the connection.
 */
export class ReusedNames {
  readonly #clock: Clock;
  #config: BucketNames;
  /**
   * When this process learned of each bucket that was created after some removal, and so may reuse a name. Only those
   * have a generation, which tells two buckets of one name apart. Memory suffices: no connection outlives a restart.
   */
  readonly #adoptedAt = new Map<BucketName, Instant>();

  constructor(config: BucketNames, clock: Clock) {
    this.#config = config;
    this.#clock = clock;
  }

  /** Call this in the synchronous step in which the configuration becomes current. */
  onConfig(config: BucketNames): void {
    for (const name of this.#adoptedAt.keys())
      if (!config.buckets.has(name)) this.#adoptedAt.delete(name);
    for (const [name, generation] of config.removals?.generations ?? [])
      if (generationOf(this.#config, name) !== generation)
        this.#adoptedAt.set(name, this.#clock.now());
    this.#config = config;
  }

  /**
   * Waits until a client's close would have been read, which {@link isDelayed} needs.
   *
   * @returns undefined unless the request may be older than its bucket
   */
  awaitClientClose(request: SentRequest): Promise<void> | undefined {
    const isUndecided = this.#mayPredate(request) && request.arrival !== undefined;
    return isUndecided ? sleep(this.#clock, CLOSE_WAIT_MS) : undefined;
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

  #mayPredate({ bucket, sentAfter }: SentRequest): boolean {
    return this.#adoptedAt.size > 0 && sentAfter !== undefined && this.#isBefore(sentAfter, bucket);
  }

  #isBefore(instant: Instant, bucket: BucketName): boolean {
    return instant < (this.#adoptedAt.get(bucket) ?? Number.NEGATIVE_INFINITY);
  }
}
