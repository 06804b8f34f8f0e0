import { sleep, type Clock, type Instant } from "../../ports/clock.ts";
import type { BucketSize } from "../../core/usage/quota.ts";

/** Writes wait for a new measurement once the last is this old. From half this age it is renewed in the background. */
const AGE_MS_MAX = 1_000;
/** The minimum time between measurements. */
const INTERVAL_MS = 5;
/** The same while the bucket is full or cannot be measured. */
const BLOCKED_INTERVAL_MS = 50;
/** How long the first writes wait for the members' initial scans of the bucket, before an estimate must do. */
const FIRST_COUNT_MS_MAX = 1_000;
/** The allowance is the number of free bytes, clamped between these fractions of the quota. */
const ALLOWANCE_MIN = 1 / 64;
const ALLOWANCE_MAX = 1 / 16;

interface BucketQuotaModules {
  readonly clock: Clock;
  /** Never rejects. */
  readonly measure: () => Promise<BucketSize>;
}

/**
 * One coordinator's view of the size of one bucket with a quota, for `Quotas`.
 *
 * The size is measured by querying the members, so it always lags behind the writes. Between measurements, the
 * coordinator admits only a small allowance of bytes, which limits the overshoot at any write rate. With a quota of 1
 * GiB that is 16 to 64 MiB per node. Once it is spent, writes wait for the next measurement. They are not rejected,
 * because the admitted writes may have replaced values and added nothing: only a measurement can show that the bucket
 * is full.
 */
export class BucketQuota {
  readonly #processes: number;
  readonly #modules: BucketQuotaModules;
  /** Before this instant, a measurement that had to estimate some partitions is discarded. */
  readonly #acceptsEstimatesAt: Instant;
  #usedBytes = 0;
  /** The bytes of writes in flight, and of those that ended after the last successful measurement began. */
  #runningBytes = 0;
  #endedBytes = 0;
  /** When the last finished measurement began. */
  #measuredAt: Instant = -Infinity;
  /** The earliest start of the next measurement. */
  #nextAt: Instant = -Infinity;
  #isMeasuring = false;
  readonly #waiting = new Set<() => void>();

  /** @param processes how many processes of this node coordinate writes, and so share its allowance */
  constructor(processes: number, modules: BucketQuotaModules) {
    this.#processes = processes;
    this.#modules = modules;
    this.#acceptsEstimatesAt = modules.clock.now() + FIRST_COUNT_MS_MAX;
  }

  /** Whether the last known size uses up the quota, and a measurement was tried recently. */
  isFull(quotaBytes: number): boolean {
    const ageMs = this.#modules.clock.now() - this.#measuredAt;
    return ageMs <= AGE_MS_MAX && this.#usedBytes >= quotaBytes;
  }

  /** Reserves bytes if that needs no new measurement. @returns false if the caller must {@link wait} */
  enter(bytes: number, quotaBytes: number): boolean {
    const ageMs = this.#modules.clock.now() - this.#measuredAt;
    if (ageMs > AGE_MS_MAX) return false;
    // A write does not overtake those that are already waiting.
    if (this.#waiting.size > 0) return false;
    if (!this.#reserve(bytes, quotaBytes)) return false;
    // Measuring at half of either limit usually renews the allowance before any write has to wait.
    const isDue = ageMs > AGE_MS_MAX / 2 || this.#endedBytes > this.#allowance(quotaBytes) / 2;
    if (isDue && !this.#isMeasuring) void this.#measure(quotaBytes);
    return true;
  }

  /**
   * Waits for measurements until the bytes can be reserved. `full` comes only after a measurement that began after this
   * call, so that the client's earlier deletes count. If that measurement fails, the last known size decides.
   */
  wait(
    bytes: number,
    { quotaBytes, until }: { readonly quotaBytes: number; readonly until: Instant },
  ): Promise<"reserved" | "full" | "timed-out"> {
    const { clock } = this.#modules;
    const queuedAt = clock.now();
    return new Promise((resolve) => {
      const end = (verdict: "reserved" | "full" | "timed-out"): void => {
        timer.cancel();
        this.#waiting.delete(onMeasured);
        resolve(verdict);
      };
      const onMeasured = (): void => {
        if (this.#reserve(bytes, quotaBytes)) end("reserved");
        else if (this.#usedBytes >= quotaBytes && this.#measuredAt >= queuedAt) end("full");
      };
      const timer = clock.after(Math.max(0, until - queuedAt), () => end("timed-out"));
      this.#waiting.add(onMeasured);
      if (!this.#isMeasuring) void this.#measure(quotaBytes);
    });
  }

  /** Ends a reservation of `enter` or `wait`. The bytes count against the allowance until a measurement has them. */
  leave(bytes: number): void {
    this.#runningBytes -= bytes;
    this.#endedBytes += bytes;
  }

  /** Succeeds while any allowance is left, so that a write larger than the whole allowance can pass too. */
  #reserve(bytes: number, quotaBytes: number): boolean {
    if (this.#runningBytes + this.#endedBytes >= this.#allowance(quotaBytes)) return false;
    this.#runningBytes += bytes;
    return true;
  }

  #allowance(quotaBytes: number): number {
    const free = quotaBytes - this.#usedBytes;
    if (free <= 0) return 0;
    const ofNode = Math.min(quotaBytes * ALLOWANCE_MAX, Math.max(quotaBytes * ALLOWANCE_MIN, free));
    return ofNode / this.#processes;
  }

  /** Measures once, and then again for as long as writes are waiting. */
  async #measure(quotaBytes: number): Promise<void> {
    const { clock, measure } = this.#modules;
    this.#isMeasuring = true;
    do {
      const pauseMs = this.#nextAt - clock.now();
      if (pauseMs > 0) await sleep(clock, pauseMs);
      // Only the writes that have ended by now are certain to be included in the measurement.
      const includedBytes = this.#endedBytes;
      const begunAt = clock.now();
      const { bytes: usedBytes, isComplete } = await measure();
      this.#nextAt = begunAt + BLOCKED_INTERVAL_MS;
      if (!isComplete && clock.now() < this.#acceptsEstimatesAt) continue;
      // undefined: too few members reported. The old size stays, and no allowance is freed.
      if (usedBytes !== undefined) {
        this.#usedBytes = usedBytes;
        this.#endedBytes -= includedBytes;
        if (usedBytes < quotaBytes) this.#nextAt = begunAt + INTERVAL_MS;
      }
      // Also after a failure, so that writes can use the rest of the allowance while members are down.
      this.#measuredAt = begunAt;
      for (const onMeasured of this.#waiting) onMeasured();
    } while (this.#waiting.size > 0);
    this.#isMeasuring = false;
  }
}
