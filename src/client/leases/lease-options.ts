import { checkBucket, checkNames, checkOptions, shown } from "../arguments.ts";
import type { KvError } from "../../core/errors.ts";
import type { Value } from "../calls/content.ts";

export interface ObserveOptions {
  /** A bucket in mode `strong`. Default `default`. */
  readonly bucket?: string | undefined;
  /** Ends the loop, which throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

export interface LeaseOptions {
  /** A bucket in mode `strong`. Default `default`. */
  readonly bucket?: string | undefined;
  /** The length of the lease: how long a holder that has died keeps the key. 1 to 86,400. Default 10; with `sites`, 30. */
  readonly ttlSeconds?: number | undefined;
  /** How long to try. `lock` and `elect` have no limit by default; `tryLock` and `register` have the client's. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the attempt to acquire. It has no effect on a lease that is already held. */
  readonly signal?: AbortSignal | undefined;
  /** Receives the errors that the call waits out, such as an outage or a full disk, but not that the key is held. */
  readonly onRetry?: ((error: KvError) => void) | undefined;
}

export interface LockOptions extends LeaseOptions {
  /** Describes the holder to those who read the key, for example by its host name. Default: empty. */
  readonly value?: Value | undefined;
}

/** A lease survives a pause of about 45% of its length, which with two sites must cover a planned failover. */
export const LEASE_SECONDS = { min: 1, usual: 10, withSites: 30, max: 86_400 } as const;

export const OBSERVE_OPTIONS = ["bucket", "signal"];
export const LEASE_OPTIONS = [...OBSERVE_OPTIONS, "ttlSeconds", "timeoutMs", "onRetry"];

/** @throws TypeError for an option that is not among `names` or has the wrong type; RangeError for the lease length */
export function checkLeaseOptions(options: LockOptions, names: readonly string[]): void {
  checkNames(options, names);
  if (names.includes("ttlSeconds")) checkBucket(options);
  const { onRetry, ...others } = options;
  checkOptions({ ...others, value: undefined });
  if (onRetry !== undefined && typeof onRetry !== "function")
    throw new TypeError(`the option onRetry takes a function, not ${shown(onRetry)}`);
  const { min, usual, max } = LEASE_SECONDS;
  const { ttlSeconds = usual } = options;
  if (ttlSeconds >= min && ttlSeconds <= max) return;
  throw new RangeError(`a lease takes a ttlSeconds of ${min} to ${max}, not ${shown(ttlSeconds)}`);
}
