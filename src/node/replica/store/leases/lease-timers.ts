import { latin1, latin1Text } from "../../../../core/encoding/bytes.ts";
import type { RecordKey } from "../../../../core/record-key.ts";
import { versionWithTtl, type KvRecord } from "../../../../core/version/record.ts";
import {
  isLateCopy,
  isLongLease,
  kindOfLease,
  SHORT_LEASE_MS_MAX,
  type LeaseKind,
} from "../../../../core/version/strong/lease.ts";
import type { Lease, Version } from "../../../../core/version/version.ts";
import type { BaseModules } from "../../../../ports/base-modules.ts";
import { awakeNow } from "../../../../ports/clock.ts";

/** Memory limit for the timers of each kind of lease: about 70,000 keys each. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Memory per timer in addition to its key. */
const TIMER_BYTES = 200;
/** Eviction frees this share at once, because finding the first entry of a Map is slow after many deletions. */
const EVICTED_SHARE = 1 / 16;
/** Keeps a checkpoint below 500 KB. A restart begins the other leases again. */
const CHECKPOINT_LEASES_MAX = 10_000;

interface LeaseTimer {
  readonly lease: Lease;
  readonly startedAt: number;
  readonly endsAt: number;
  /** The timer started well after the write, as after a restart or a repair, so it may outlast the lease by far. */
  readonly isLate: boolean;
  /** The version's expiry by the wall clock. undefined marks a replaced version, which needs no tombstone. */
  expiresAt: number | undefined;
  /** When no reader can see the replaced version any more. Released long locks would otherwise fill the table. */
  unusedAt?: number;
}

/** Upper bounds on the milliseconds that long leases have left, by {@link checkpointName}. */
export type LeaseCheckpoint = readonly (readonly [name: string, leftMs: number])[];

interface LeaseTimersModules extends BaseModules {
  /** For tests. */
  readonly bytesMax?: number;
}

/**
 * Times the leases that this replica stores. The commit queue starts the timers, Paxos promises report the time left,
 * and `LeaseRevoker` deletes ended leases.
 *
 * Invariant: a timer never ends before the client's lease does. The wall clock cannot ensure that. If client A
 * takes a lock for 10 s and the clocks step forward by a minute, client B would get the lock while A still relies on
 * it. So each replica measures the lease on its monotonic clock, from the moment that it stores it. That is after the
 * client sent its request, so every replica's time left is an upper bound, and any one of them may end the lease.
 *
 * A stored lease has no timer in three cases, which `leftMs` tells apart: the timer was evicted at the memory limit
 * (`evictedUpTo`), the lease was stored before `#timingSince`, or it has ended.
 *
 * The kind of lease decides whether the wall clock may end it too (`expiresInMs`, docs/design/012-leases.md):
 *
 * - `requested`: the client asked for a lock. The wall clock counts only if all responding replicas evicted its timer.
 * - `inferred`: a conditional write with a short TTL. It may be a lock, which must not end early, or a one-time token,
 *   which must not be prolonged. So only a timer that started with the write counts; without one, the wall clock does.
 * - `plain`: any other TTL. It ends by its timer or by the wall clock, whichever is first.
 *
 * All times except `expiresAt` and `wallMs` are readings of {@link awakeNow}, a monotonic clock that stops during a
 * suspend.
 */
export class LeaseTimers {
  /** Some requested leases may have no timer. `LeaseRevoker` clears this, and then calls {@link restore} for each. */
  needsRestore = true;
  readonly #modules: LeaseTimersModules;
  /** Separate, so that a flood of ordinary TTLs or one-time tokens cannot evict the timer of a requested lock. */
  readonly #tables: Readonly<Record<LeaseKind, TimerTable>> = {
    requested: new TimerTable(),
    inferred: new TimerTable(),
    plain: new TimerTable(),
  };
  /** Every lease that was stored after this moment got a timer: the start of the process, or the last `reset`. */
  #timingSince: number;
  /** When the leases of the checkpoint that was resumed end at the latest. */
  #resumedEnds = new Map<string, number>();

  constructor(modules: LeaseTimersModules) {
    this.#modules = modules;
    this.#timingSince = awakeNow(modules.clock);
  }

  /** To be called for every change of a record before it is committed. Until then, readers still see `before`. */
  note(key: RecordKey, before: KvRecord | undefined, after: KvRecord | undefined): void {
    const old = versionWithTtl(before);
    const next = versionWithTtl(after);
    // Repairs and failed conditions propose the same lease again, which must not renew it.
    if (old?.lease?.id === next?.lease?.id) return;
    const { clock, telemetry, bytesMax = BYTES_MAX } = this.#modules;
    const keyText = latin1Text(key);
    // Keep the old timer for those readers: to `leftMs`, a missing timer can mean that the lease has ended.
    const replaced = old?.lease && this.#tableOf(old.lease).timers.get(keyText);
    if (replaced !== undefined) {
      replaced.expiresAt = undefined;
      replaced.unusedAt = awakeNow(clock) + SHORT_LEASE_MS_MAX;
    }
    if (next?.lease === undefined) return;
    const { lease, expiresAt = 0 } = next;
    const startedAt = awakeNow(clock);
    const table = this.#tableOf(lease);
    const isLate = isLateCopy(lease, expiresAt, clock.wallMs());
    table.set(keyText, {
      lease,
      startedAt,
      endsAt: startedAt + lease.ms,
      isLate,
      expiresAt,
    });
    if (table.bytes <= bytesMax) return;
    table.shrinkTo(bytesMax * (1 - EVICTED_SHARE));
    if (table === this.#tables.requested) this.needsRestore = true;
    telemetry.metrics.refused.with("leaseTimersMax").add();
  }

  /**
   * Gives a stored requested lease a timer if it has none, so that {@link sweep} reports its end.
   *
   * @returns false if the memory limit is reached
   */
  restore(key: RecordKey, { lease, expiresAt }: Version): boolean {
    const [table, keyText] = [this.#tables.requested, latin1Text(key)];
    if (lease === undefined || table.timers.has(keyText)) return true;
    if (!this.hasCapacity) return false;
    // The latest moment at which the lease can have begun: it predates `#timingSince`, or its timer was evicted.
    const startedAt = Math.max(this.#timingSince, table.evictedUpTo);
    table.set(keyText, {
      lease,
      startedAt,
      endsAt: this.#endOf(lease, expiresAt, startedAt),
      isLate: true,
      expiresAt,
    });
    return true;
  }

  /**
   * What to store so that a restart does not begin long leases again. With a restart every day, the two-day lock of a
   * dead holder would never end. A stale checkpoint is safe, because the time left only falls and a renewal has a new id.
   */
  checkpoint(): LeaseCheckpoint {
    const now = awakeNow(this.#modules.clock);
    return [...this.#tables.requested.timers.values()]
      .filter(({ lease, expiresAt }) => expiresAt !== undefined && isLongLease(lease))
      .slice(0, CHECKPOINT_LEASES_MAX)
      .map(({ lease, expiresAt, endsAt }) => [
        checkpointName(lease, expiresAt),
        Math.ceil(endsAt - now),
      ]);
  }

  /** Continues from a stored checkpoint. The time since it was taken is unknown, and counts as none. */
  resume(checkpoint: LeaseCheckpoint): void {
    const now = awakeNow(this.#modules.clock);
    this.#resumedEnds = new Map(checkpoint.map(([name, leftMs]) => [name, now + leftMs]));
  }

  /**
   * Whether `restore` may add a timer. An eviction shrinks the table to 15/16 of the limit, and restoring stops at
   * 14/16, so that it does not cause the next eviction.
   */
  get hasCapacity(): boolean {
    return (
      this.#tables.requested.bytes < (this.#modules.bytesMax ?? BYTES_MAX) * (1 - 2 * EVICTED_SHARE)
    );
  }

  /** Drops all timers, as a restart does. After a failed commit it is unknown which of their leases are stored. */
  reset(): void {
    if (!this.needsRestore) this.resume(this.checkpoint());
    this.needsRestore = true;
    this.#timingSince = awakeNow(this.#modules.clock);
    for (const table of Object.values(this.#tables)) {
      table.shrinkTo(0);
      table.evictedUpTo = -Infinity;
    }
  }

  /**
   * An upper bound on the rest of the lease of a version that this replica stores.
   *
   * @returns undefined if it has no lease, or another replica's timer or else the wall clock has to decide
   */
  leftMs(
    key: RecordKey,
    version: Partial<Pick<Version, "lease" | "expiresAt">> | undefined,
  ): number | undefined {
    const lease = version?.lease;
    if (lease === undefined) return undefined;
    const now = awakeNow(this.#modules.clock);
    const table = this.#tableOf(lease);
    const timer = table.timers.get(latin1Text(key));
    // `note` has seen a newer lease since the caller read `version`. Only the full length is a safe bound.
    if (timer !== undefined && timer.lease.id !== lease.id) return lease.ms;
    // The timer may have been evicted while it was still running.
    if (timer === undefined && table.evictedUpTo + lease.ms > now) return undefined;
    // Without a timer, the lease has ended or began before `#timingSince`.
    const leftMs =
      (timer?.endsAt ?? this.#endOf(lease, version?.expiresAt, this.#timingSince)) - now;
    if (leftMs <= 0) return 0;
    // A timer that is missing or late would prolong a one-time token, so the wall clock decides for that.
    const startedWithWrite = timer?.isLate === false;
    return !startedWithWrite && kindOfLease(lease) === "inferred" ? undefined : leftMs;
  }

  /**
   * Finds the ended leases that need a tombstone, and drops the other ended timers. A requested lease always needs one.
   * Any other needs one only if it still looks live by the wall clock: after the clock is set back by an hour, a 10 s
   * lease ends by its timer while its `expiresAt` is still an hour away.
   *
   * @param slackMs the allowed clock offset. A version that expires within it is left to the wall clock.
   * @returns the keys that need a tombstone
   */
  sweep(slackMs: number): readonly RecordKey[] {
    const { clock } = this.#modules;
    const [now, wallMs] = [awakeNow(clock), clock.wallMs()];
    const ended: RecordKey[] = [];
    for (const table of Object.values(this.#tables)) {
      // A version that expires by this time needs no tombstone. A requested lease always does, hence 0.
      const wallLimitMs = table === this.#tables.requested ? 0 : wallMs + slackMs;
      for (const [keyText, { endsAt, expiresAt = 0, unusedAt = Infinity }] of table.timers) {
        if (Math.min(endsAt, unusedAt) > now) continue;
        // The timer of a replaced version has no `expiresAt`, so it is always dropped. A reported one stays until
        // `dismiss`.
        if (expiresAt > wallLimitMs) ended.push(latin1(keyText) as RecordKey);
        else table.delete(keyText);
      }
    }
    return ended;
  }

  /** When the next requested lease ends; Infinity if none is running. */
  get nextEnd(): number {
    const now = awakeNow(this.#modules.clock);
    let next = Infinity;
    for (const { endsAt, expiresAt } of this.#tables.requested.timers.values()) {
      if (expiresAt !== undefined && endsAt > now) next = Math.min(next, endsAt);
    }
    return next;
  }

  /** Stops `sweep` from reporting the key. A timer that ends after `endedBy`, as after a renewal, stays. */
  dismiss(key: RecordKey, endedBy: number): void {
    const keyText = latin1Text(key);
    for (const table of Object.values(this.#tables)) {
      const timer = table.timers.get(keyText);
      if (timer !== undefined && timer.endsAt <= endedBy) table.delete(keyText);
    }
  }

  #endOf(lease: Lease, expiresAt: number | undefined, startedAt: number): number {
    return this.#resumedEnds.get(checkpointName(lease, expiresAt)) ?? startedAt + lease.ms;
  }

  #tableOf(lease: Lease): TimerTable {
    return this.#tables[kindOfLease(lease)];
  }
}

/** The id alone has too few random bits to be unique among all keys. */
function checkpointName({ id }: Lease, expiresAt: number | undefined): string {
  return `${id}/${expiresAt}`;
}

/** Timers by key, oldest first. */
class TimerTable {
  readonly timers = new Map<string, LeaseTimer>();
  bytes = 0;
  /** When the newest evicted timer started. */
  evictedUpTo: number = -Infinity;

  set(keyText: string, timer: LeaseTimer): void {
    this.delete(keyText);
    this.timers.set(keyText, timer);
    this.bytes += TIMER_BYTES + keyText.length;
  }

  delete(keyText: string): void {
    if (this.timers.delete(keyText)) this.bytes -= TIMER_BYTES + keyText.length;
  }

  shrinkTo(bytes: number): void {
    for (const [keyText, { startedAt }] of this.timers) {
      if (this.bytes <= bytes) return;
      this.delete(keyText);
      this.evictedUpTo = Math.max(this.evictedUpTo, startedAt);
    }
  }
}
