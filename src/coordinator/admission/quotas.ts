import { latin1Text } from "../../core/encoding/bytes.ts";
import { hasCode, KvError, type Outcome } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import { isWritable } from "../../core/mirror/mirror.ts";
import { SHORT_LEASE_MS_MAX } from "../../core/version/strong/lease.ts";
import { leaseAllowanceOf, type BucketSize, type QuotaPart } from "../../core/usage/quota.ts";
import {
  addsNothing,
  reserveWriteOf,
  type RequestedWrite,
} from "../../core/usage/reserve-writes.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Operations, WriteRequest, ReadResult } from "../../ports/operations.ts";
import { BucketQuota } from "./bucket-quota.ts";
import { ConcurrencyLimit, OVERLOAD_RETRY_AFTER_MS } from "./concurrency-limit.ts";
import type { Tenant } from "../../core/limits/tenant-shares.ts";

/** Limit on the requests that wait for a measurement. */
const WAITING_MAX = 4_096;
/** Limit on a batch's concurrent reads of the values that it would replace. No byte budget covers them. */
const READS_MAX = 8;
/** The longest text of a counter: a sign and the 16 digits of a safe integer. */
const COUNTER_BYTES = 17;

export interface QuotasModules extends ClusterModules, Pick<Operations, "read"> {
  /** Queries the members for a bucket's size. Never rejects. */
  readonly measureBucket: (bucket: BucketName, part: QuotaPart) => Promise<BucketSize>;
}

export type CheckedWrite = Omit<WriteRequest, "timeoutMs">;

/**
 * - `admitted`: the write runs as it is.
 * - `unless-growing`: the write runs with `mustNotGrow`. The key's sequencer rejects it if it would enlarge the key.
 * - `full`: the quota is used up, and the write would add bytes.
 * - An error: the check itself failed.
 */
type Verdict = "admitted" | "unless-growing" | "full" | KvError;

type Verdicts = ReadonlyMap<CheckedWrite, Verdict | undefined>;

interface Check {
  readonly user: Tenant;
  readonly until: Instant;
  /** To be released when the request ends. */
  readonly reserved: (readonly [quota: BucketQuota, bytes: number])[];
}

/** The bytes that the writes of one request have reserved. */
interface QuotaReservation<W> extends Disposable {
  /** For each write: the write to run, which in a full bucket may have `mustNotGrow`, or else why it must not run. */
  readonly writes: readonly (W | KvError)[];
}

/**
 * Enforces the buckets' size quotas for single writes, batches and transactions.
 *
 * A write reserves its bytes in the bucket's `BucketQuota`, and may have to wait there for a new measurement of the
 * bucket's size. A full bucket still accepts writes that do not enlarge their key, and leases: small conditional writes
 * with a TTL, such as locks, which a consumer may need before it can delete. Leases have a small extra quota.
 */
export class Quotas {
  readonly #processes: number;
  readonly #modules: QuotasModules;
  readonly #waiting: ConcurrencyLimit;
  readonly #quotas: Record<QuotaPart, Map<BucketName, BucketQuota>> = {
    all: new Map(),
    leases: new Map(),
  };

  /** @param processes how many processes of this node coordinate writes, and so share its part of a quota */
  constructor(processes: number, modules: QuotasModules) {
    this.#processes = processes;
    this.#modules = modules;
    const about = { bound: "quotaWaitsMax", max: WAITING_MAX, what: "quota checks" };
    this.#waiting = new ConcurrencyLimit(about, modules);
  }

  /** Whether the write's bucket has a quota, and the write could add bytes to it. */
  appliesTo(write: CheckedWrite): boolean {
    return this.#growthBytesMax(write) > 0;
  }

  /**
   * @param isAtomic the writes apply together or not at all, so one rejection fails them all
   * @throws KvError `quota-exceeded`, `overloaded`; only if `isAtomic`
   */
  async acquire<W extends CheckedWrite>(
    writes: readonly W[],
    { isAtomic, until, user }: Omit<Check, "reserved"> & { readonly isAtomic: boolean },
  ): Promise<QuotaReservation<W>> {
    const check: Check = { user, until, reserved: [] };
    const release = (): void => {
      for (const [quota, bytes] of check.reserved) quota.leave(bytes);
    };
    try {
      const verdicts = await this.#admitAll(writes, check);
      const balanced = isAtomic ? balancedBuckets(writes, verdicts) : undefined;
      const admitted = writes.map((write) => {
        const verdict = balanced?.has(write.bucket) ? "unless-growing" : verdicts.get(write);
        if (verdict === undefined || verdict === "admitted") return write;
        if (verdict === "unless-growing") return { ...write, mustNotGrow: true };
        const error = verdict === "full" ? this.#exceeded(write.bucket) : verdict;
        if (isAtomic) throw error;
        return error;
      });
      return { writes: admitted, [Symbol.dispose]: release };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** If a sequencer has rejected one of these writes for growing its key, this adds the bucket's sizes to the error. */
  withSizes<E>(error: E, writes: readonly (CheckedWrite | KvError)[]): E | KvError {
    if (!hasCode(error, "quota-exceeded")) return error;
    for (const write of writes) {
      if (write instanceof KvError || write.mustNotGrow !== true) continue;
      const { bucket = write.bucket } = error.data;
      if (bucket === write.bucket) return this.#exceeded(write.bucket, error.outcome);
    }
    return error;
  }

  /** @returns no verdict for a write to which no quota applies */
  async #admitAll(all: readonly CheckedWrite[], check: Check): Promise<Verdicts> {
    const limited = all.filter((write) => this.appliesTo(write));
    const verdicts = new Map<CheckedWrite, Verdict | undefined>();
    // In a fixed order, so that two requests cannot each hold reserved bytes that the other waits for.
    for (const bucket of [...new Set(limited.map((write) => write.bucket))].toSorted()) {
      const writes = limited.filter((write) => write.bucket === bucket);
      const found = await this.#admit(bucket, writes, check);
      for (const [at, write] of writes.entries()) verdicts.set(write, found[at]);
    }
    return verdicts;
  }

  /**
   * Reserves the writes' bytes, or applies `#admitToFull` if the bucket is full. If it was full a moment ago, the order
   * is reversed, to save a measurement. Only a rejection needs a new one, because the client may just have deleted
   * keys. Whatever either step reserves is held until the request ends.
   *
   * @returns a verdict for each write
   */
  async #admit(
    bucket: BucketName,
    writes: readonly CheckedWrite[],
    check: Check,
  ): Promise<readonly Verdict[]> {
    const isFull = this.#quotas.all.get(bucket)?.isFull(this.#quotaOf(bucket) ?? Infinity);
    const verdictsIfFull =
      isFull === true ? await this.#admitToFull(bucket, writes, check) : undefined;
    // In a `strong` bucket, `unless-growing` comes after a read that showed no growth, so it will probably succeed. In
    // a `siblings` bucket nothing was read, so the write may well be rejected, and that needs the new measurement.
    const isStrong = this.#modules.clusterConfig().buckets.get(bucket)?.mode === "strong";
    const passes = (verdict: Verdict): boolean =>
      verdict === "admitted" || (isStrong && verdict === "unless-growing");
    if (verdictsIfFull?.every(passes) === true) return verdictsIfFull;
    const verdict = await this.#reserve(bucket, "all", writes, check);
    if (verdict !== "full") return writes.map(() => verdict);
    return verdictsIfFull ?? (await this.#admitToFull(bucket, writes, check));
  }

  /**
   * The rules of a full bucket, by mode:
   *
   * - `lww`: the key is read, and a write that adds no bytes is `admitted`.
   * - `strong`: a lease is `admitted` if the leases' quota has room. Otherwise as `lww`, but `unless-growing`.
   * - `siblings`: every write is `unless-growing`, without a read.
   */
  async #admitToFull(
    bucket: BucketName,
    writes: readonly CheckedWrite[],
    check: Check,
  ): Promise<readonly Verdict[]> {
    const { clock, clusterConfig } = this.#modules;
    const mode = clusterConfig().buckets.get(bucket)?.mode;
    // A read cannot show whether a `siblings` key will grow. Ten concurrent writes would each seem to replace the
    // same sibling, and all ten would be kept.
    if (mode === "siblings") return writes.map(() => "unless-growing");
    // Only a `strong` key has a sequencer that enforces `mustNotGrow`.
    const hasGrowthChecks = mode === "strong";
    // Without the sequencer's check, nothing would keep the leases within their quota.
    const leases = new Set(hasGrowthChecks ? writes.filter(isLeaseWrite) : []);
    const leaseKeys = new Set([...leases].map(({ key }) => latin1Text(key)));
    const leaseVerdict =
      leases.size === 0 ? "full" : await this.#reserve(bucket, "leases", [...leases], check);
    // Reads may start during the first half of the remaining time. The other half is left for the writes.
    const readUntil = (clock.now() + check.until) / 2;
    const verdictOf = async (write: CheckedWrite): Promise<Verdict> => {
      if (leases.has(write) && leaseVerdict === "admitted") return "admitted";
      // Say that a batch takes a lease on k, and also overwrites k without a TTL. The read would not show the lease
      // yet, and the second write would turn it into an ordinary value beyond the quota.
      if (!leases.has(write) && leaseKeys.has(latin1Text(write.key))) return "full";
      if (clock.now() > readUntil) return this.#timedOut(bucket);
      const verdict = await this.#compareWithStored(write, check.until);
      // The value may change after the read, so the sequencer checks again.
      if (verdict === "admitted" && hasGrowthChecks) return "unless-growing";
      // A lease that would grow gets the result of its own quota, which may be an error instead of `full`.
      return verdict === "full" && leases.has(write) ? leaseVerdict : verdict;
    };
    const verdicts: Verdict[] = [];
    for (let at = 0; at < writes.length; at += READS_MAX)
      verdicts.push(...(await Promise.all(writes.slice(at, at + READS_MAX).map(verdictOf))));
    return verdicts;
  }

  /** Reads the key. @returns `admitted` if the write would add no bytes to it, `full`, or the read's error */
  async #compareWithStored(write: CheckedWrite, until: Instant): Promise<Verdict> {
    const { clock, read } = this.#modules;
    const { bucket, key, requestId, user } = write;
    try {
      const timeoutMs = Math.max(1, until - clock.now());
      const found = await read({ bucket, key, r: undefined, requestId, timeoutMs, user });
      return fitsStored(write, found) ? "admitted" : "full";
    } catch (error) {
      if (error instanceof KvError) return error;
      throw error;
    }
  }

  /** The most that a write can add to its bucket; 0 if no quota applies to it. */
  #growthBytesMax({ bucket, content, key, ttlSeconds, update }: CheckedWrite): number {
    if (this.#quotaOf(bucket) === undefined) return 0;
    if (content !== undefined) return key.length + content.value.length;
    // A write with neither content nor an update is a delete.
    if (update === undefined) return 0;
    switch (update.kind) {
      case "increment":
        return key.length + COUNTER_BYTES;
      case "touch":
        // A touch only changes a TTL. With at most 60 s it renews a lease, and always passes. A longer one can turn a
        // lease into an ordinary value, which counts as growth. So it is given one byte, which makes the quota apply.
        return (ttlSeconds ?? Infinity) * 1_000 <= SHORT_LEASE_MS_MAX ? 0 : 1;
    }
  }

  /**
   * undefined if the bucket has no quota, or is a read-only copy of another cluster's bucket (a mirror). A write to
   * that is rejected anyway, and `quota-exceeded` would give the wrong advice.
   */
  #quotaOf(bucket: BucketName): number | undefined {
    const { buckets, mirrors } = this.#modules.clusterConfig();
    const quotaBytes = buckets.get(bucket)?.quotaBytes;
    return quotaBytes !== undefined && isWritable(mirrors?.get(bucket)) ? quotaBytes : undefined;
  }

  /** Reserves the writes' bytes in the bucket's quota or in that of its leases, and adds them to `check.reserved`. */
  async #reserve(
    bucket: BucketName,
    part: QuotaPart,
    writes: readonly CheckedWrite[],
    { reserved, until, user }: Check,
  ): Promise<Verdict> {
    const bucketBytes = this.#quotaOf(bucket);
    if (bucketBytes === undefined) return "admitted";
    const quotaBytes = part === "all" ? bucketBytes : leaseAllowanceOf(bucketBytes);
    const bytes = writes.reduce((sum, write) => sum + this.#growthBytesMax(write), 0);
    const quota = this.#quotas[part].get(bucket) ?? this.#track(bucket, part);
    try {
      const verdict = quota.enter(bytes, quotaBytes)
        ? "reserved"
        : await this.#waiting.run(user, () => quota.wait(bytes, { quotaBytes, until }));
      if (verdict === "full") return "full";
      if (verdict === "timed-out") return this.#timedOut(bucket);
    } catch (error) {
      if (error instanceof KvError) return error;
      throw error;
    }
    reserved.push([quota, bytes]);
    return "admitted";
  }

  /** Starts to track the bucket's size, and drops the buckets that no longer have a quota. */
  #track(bucket: BucketName, part: QuotaPart): BucketQuota {
    const { clock, measureBucket } = this.#modules;
    const quotas = this.#quotas[part];
    for (const name of quotas.keys()) if (this.#quotaOf(name) === undefined) quotas.delete(name);
    // Members stop counting when a quota is removed, and the writes that still wait must then pass.
    const measure = async (): Promise<BucketSize> =>
      this.#quotaOf(bucket) === undefined
        ? { bytes: 0, isComplete: true }
        : measureBucket(bucket, part);
    const quota = new BucketQuota(this.#processes, { clock, measure });
    quotas.set(bucket, quota);
    return quota;
  }

  #timedOut(bucket: BucketName): KvError {
    this.#modules.telemetry.metrics.refused.with("quotaWaitsMax").add();
    const detail = `timed out while checking the quota of bucket '${bucket}'; retry later`;
    return new KvError("overloaded", detail, { retryAfterMs: OVERLOAD_RETRY_AFTER_MS });
  }

  #exceeded(bucket: BucketName, outcome: Outcome = "not-applied"): KvError {
    this.#modules.telemetry.metrics.quotaRejections.with().add();
    const quotaBytes = this.#quotaOf(bucket) ?? 0;
    const allowance = leaseAllowanceOf(quotaBytes);
    const leases =
      this.#quotas.leases.get(bucket)?.isFull(allowance) === true
        ? `; its leases have also used up their allowance of ${allowance} bytes`
        : "";
    // No size, because the writer may have a grant for only a part of the bucket.
    const detail = `bucket '${bucket}' may store ${quotaBytes} bytes${leases}; delete keys or raise quotaBytes`;
    return new KvError("quota-exceeded", detail, { outcome });
  }
}

/**
 * The full buckets in which one write of a transaction may use the bytes that another frees. All of its writes there get
 * `mustNotGrow`, and the transaction checks their sum once it has locked the keys.
 */
function balancedBuckets(writes: readonly CheckedWrite[], verdicts: Verdicts): Set<BucketName> {
  const isFull = (write: CheckedWrite): boolean => verdicts.get(write) === "full";
  const full = new Set(writes.filter(isFull).map(({ bucket }) => bucket));
  // A write with the verdict `full` enlarges its key, so only the others can free bytes.
  const others = writes.filter((write) => full.has(write.bucket) && !isFull(write));
  return new Set(others.map(({ bucket }) => bucket));
}

/**
 * Whether the write acquires or renews a lease. ("Reserve writes" are those that pass when a quota or disk is full.)
 */
function isLeaseWrite(write: CheckedWrite): boolean {
  return reserveWriteOf(requestedBy(write)) === "lease";
}

/**
 * Whether a write to an `lww` or `strong` key adds no bytes to what was just read. The write's condition is not checked
 * here: a retry may find its own version, and would seem to fail it.
 */
function fitsStored(write: CheckedWrite, { version, expired }: ReadResult): boolean {
  return addsNothing(requestedBy(write), expired ? undefined : version);
}

/** Sets `condition.lease`, the client's request for a lease. A write that waits for its key implies it. */
function requestedBy(write: CheckedWrite): RequestedWrite {
  const lease = write.lease === true || write.wait !== undefined;
  return { ...write, condition: write.condition && { ...write.condition, lease } };
}
