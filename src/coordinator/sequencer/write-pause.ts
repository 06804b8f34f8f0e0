import { generationOf } from "../../core/buckets/removals.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { SequencerRequest } from "../../core/messages/sequencer.ts";
import { bucketOfRecordKey } from "../../core/record-key.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { PauseScope } from "../../ports/node-view.ts";
import type { Deadline } from "../engine/deadline.ts";

/** Half of the default request timeout, so that a write that is held back does not time out. */
const PAUSE_MS_MAX = 1_000;
/** A write with a TTL may renew a lease, so it waits for at most this share of the TTL. */
const TTL_SHARE_MAX = 0.25;
/**
 * A held request gets a response after this long, and its coordinator sends it again. With a longer silence, the
 * coordinator's failure detector could suspect this node.
 */
const WAIT_MS_MAX = 200;

/**
 * Makes writes of `strong` keys wait at their sequencer. It has two independent switches:
 *
 * - A pause (`start`, `end`) holds back new writes and transactions in all `strong` buckets for at most a second, so
 *   that a backup can find a state in which no transaction is half applied.
 * - Closing a bucket (`close`) holds back only the locks and commits of transactions, in that bucket. It
 *   precedes the bucket's removal, which must not delete the commit record of an unfinished transaction.
 *
 * The sequencer's `operationsMax` limits the number of waiting writes.
 */
export class WritePause {
  readonly #clock: Clock;
  readonly #clusterConfig: () => ClusterConfig;
  /** `generation` tells a closed bucket from a later one of the same name, which must be open. */
  readonly #closed = new Map<BucketName, { until: Instant; generation: number | undefined }>();
  readonly #waiters = new Set<() => void>();
  /** The start and the end of the latest pause. */
  #pauseBegunAt = 0;
  #pauseEndsAt = 0;
  #holdsPlainWrites = true;

  constructor(clock: Clock, clusterConfig: () => ClusterConfig) {
    this.#clock = clock;
    this.#clusterConfig = clusterConfig;
  }

  /**
   * Pauses all `strong` buckets. A pause is never extended, and is followed by as much time without one, so that
   * repeated calls cannot stop writes for more than half of the time.
   * @returns whether a new pause has begun
   */
  start(scope: PauseScope = "writes"): boolean {
    const now = this.#clock.now();
    // Of two backups that share a pause, the one that needs more decides.
    this.#holdsPlainWrites =
      scope === "writes" || (now < this.#pauseEndsAt && this.#holdsPlainWrites);
    const lastPauseMs = this.#pauseEndsAt - this.#pauseBegunAt;
    if (now < this.#pauseEndsAt + lastPauseMs) return false;
    this.#pauseBegunAt = now;
    this.#pauseEndsAt = now + PAUSE_MS_MAX;
    return true;
  }

  /** Ends the pause early. A closed bucket stays closed. */
  end(): void {
    this.#pauseEndsAt = Math.min(this.#pauseEndsAt, this.#clock.now());
    for (const wake of this.#waiters) wake();
  }

  /** Lets no transaction lock a key or commit in the bucket for this long. 0 opens it again. */
  close(bucket: BucketName, ms: number): void {
    const generation = generationOf(this.#clusterConfig(), bucket);
    this.#closed.set(bucket, { until: this.#clock.now() + ms, generation });
  }

  /** @returns undefined if the request may run; otherwise a short wait, after which its coordinator must ask again */
  hold(request: SequencerRequest, { begunAt: now, endsAt }: Deadline): Promise<void> | undefined {
    if (now >= this.#pauseEndsAt && this.#closed.size === 0) return undefined;
    const leftMs = Math.max(this.#pausedUntil(request), this.#closedUntil(request, now)) - now;
    if (leftMs <= 0) return undefined;
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#waiters.delete(wake);
        resolve();
      };
      // A quarter of the request's remaining time at most, so that the coordinator has time to ask again.
      const waitMs = Math.min(leftMs, WAIT_MS_MAX, (endsAt - now) / 4);
      const timer = this.#clock.after(Math.ceil(waitMs), wake);
      this.#waiters.add(wake);
    });
  }

  /**
   * Until when the pause holds the request back; 0 if it does not. `step` is set if the request is part of a
   * transaction. Only a transaction's first step waits: the lock of its primary key, which names no other `primary`.
   * One that already holds a key must be able to finish, or it would stay half applied throughout the pause.
   */
  #pausedUntil({ action, key, step, write }: SequencerRequest): Instant {
    if (step !== undefined)
      return step.kind === "lock" && step.primary === undefined ? this.#pauseEndsAt : 0;
    if (!this.#holdsPlainWrites) return 0;
    const bucket = this.#clusterConfig().buckets.get(bucketOfRecordKey(key));
    if (action !== "write" || bucket?.mode !== "strong") return 0;
    // The share counts from the start of the pause, because a write that is held arrives again after each short wait.
    const ttlMs = 1_000 * (write.ttlSeconds ?? bucket.ttlSeconds ?? Infinity);
    return Math.min(this.#pauseEndsAt, this.#pauseBegunAt + ttlMs * TTL_SHARE_MAX);
  }

  /** Until when the request's bucket is closed to it; 0 if it is not. Also drops the closures that have ended. */
  #closedUntil({ key, step }: SequencerRequest, now: Instant): Instant {
    for (const [name, { until, generation }] of this.#closed) {
      if (until <= now || generation !== generationOf(this.#clusterConfig(), name))
        this.#closed.delete(name);
    }
    if (step?.kind !== "lock" && step?.kind !== "commit") return 0;
    return this.#closed.get(bucketOfRecordKey(key))?.until ?? 0;
  }
}
