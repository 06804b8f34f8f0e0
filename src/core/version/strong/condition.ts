import { KvError } from "../../errors.ts";
import { etagOf, timestampOfEtag } from "../etag.ts";
import { listsWriteAt, type RecentWrites } from "../recent-writes.ts";
import type { Version } from "../version.ts";
import { isLease } from "./lease.ts";

/** A write's precondition, checked atomically with the write (RFC 9110, section 13.1). */
export interface Condition {
  /** The key's current version must have one of these ETags; `*` matches any. An empty list never matches. */
  readonly ifMatch?: readonly string[] | undefined;
  /** The key's current version must have none of these ETags; with `*`, there must be no current version. */
  readonly ifNoneMatch?: readonly string[] | undefined;
  /** Whether the write asks for an exclusive lease: a TTL that never ends early, as a lock needs (`lease.ts`). */
  readonly lease?: boolean | undefined;
}

/**
 * A repair proposes a `strong` key's current value again to all its replicas, so that stale ones catch up. Clients
 * request it by writing with this condition, `If-Match: "none"`. No version has that ETag, so a node that treats it as
 * an ordinary condition also leaves the value unchanged.
 */
export const REPAIR: Condition = { ifMatch: ['"none"'] };

/**
 * Whether `If-Match` lists only ETags that no version can have, including weak ones. Such a write can never succeed, so
 * it runs as a repair, which a nearly full disk still accepts.
 */
export function isRepair({ ifMatch = [] }: Condition = {}): boolean {
  const isImpossible = (etag: string): boolean =>
    etag !== "*" && timestampOfEtag(etag) === undefined;
  return ifMatch.length > 0 && ifMatch.every(isImpossible);
}

/**
 * In `If-None-Match`, this ETag matches any held lease, so that a bulk write spares even a lock that was acquired after
 * its listing.
 */
export const ANY_LEASE = '"lease"';

/** Whether the condition does more than spare leases. Only then can it take a lock, and needs a `strong` bucket. */
export function isConditional(condition: Condition | undefined): condition is Condition {
  if (condition === undefined) return false;
  const { ifMatch, ifNoneMatch, lease } = condition;
  return ifMatch !== undefined || lease === true || ifNoneMatch?.join() !== ANY_LEASE;
}

/** @param current undefined: never written, deleted or expired */
export function isMet(condition: Condition | undefined, current: Version | undefined): boolean {
  if (condition === undefined) return true;
  const etag = current && etagOf(current);
  const isAmong = (etags: readonly string[]): boolean =>
    etag !== undefined && etags.some((candidate) => candidate === "*" || candidate === etag);
  const { ifMatch, ifNoneMatch } = condition;
  if (ifNoneMatch?.includes(ANY_LEASE) === true && current !== undefined && isLease(current))
    return false;
  return (
    (ifMatch === undefined || isAmong(ifMatch)) &&
    (ifNoneMatch === undefined || !isAmong(ifNoneMatch))
  );
}

/**
 * Whether a retry whose condition failed may be reported as not applied, given that it is not among these recent
 * writes. The condition could have failed because an earlier attempt changed the key.
 *
 * With `If-Match: "v1"`, an earlier attempt could only have been applied directly after v1. If the list still has the
 * write of v1, it has all writes since, so there was no such attempt. Nor can one succeed later, because versions never
 * reappear.
 */
export function rulesOutEarlierAttempt(
  condition: Condition | undefined,
  recent: RecentWrites,
): boolean {
  return (
    condition?.ifMatch?.every((etag) => {
      const timestamp = timestampOfEtag(etag);
      return timestamp !== undefined && listsWriteAt(recent, timestamp);
    }) === true
  );
}

/**
 * For a put with `wait`, which queues until the key has no value, as when it acquires a lock. Whether it failed only
 * because the key still has one, so that it may wait again under the same write id. With the reason `superseded`, an
 * earlier attempt was applied and has since been replaced, so the id is used up.
 */
export function isStillHeld(error: unknown): error is KvError {
  return (
    error instanceof KvError &&
    error.code === "condition-unmet" &&
    error.data.reason !== "superseded"
  );
}

/** Whether the condition holds only for versions that it lists. A write with it can take effect only once. */
export function namesVersion(condition: Condition | undefined): boolean {
  return condition?.ifMatch !== undefined && !condition.ifMatch.includes("*");
}
