import { equalBytes } from "../../encoding/bytes.ts";
import { hash64 } from "../../encoding/hash.ts";
import type { Ballot } from "./ballot.ts";
import { ttlMsOf, type Lease, type Version, type VersionIdentity } from "../version.ts";
import { isLabelled } from "./lease-label.ts";

// Decides when a `strong` value with a TTL expires. Clients build locks on this (docs/design/012-leases.md).
//
// Invariant: a lease that a client requested as exclusive lasts for its whole TTL, counted from when
// the client sent its write. An expiry by the wall clock cannot guarantee that. Suppose that client A takes a lock for
// 10 s, and a second later the clocks are stepped forward by a minute. The value would look expired, and client B would
// get the lock while A relies on it for 9 s more. A step back by an hour would instead block the lock for an hour.
//
// So a version also records its TTL as a duration, its `Lease`. Each replica starts a timer on its monotonic clock when
// it first stores the lease's id. That is after the client sent the write, so no timer ends too early, and any one of
// them may end the lease. Acceptors report the time left with their promises, and the proposer passes the lowest to
// {@link expiresInMs}. A majority includes a replica that has stored the lease, so a new proposer neither shortens nor
// extends it. The proposer then writes a tombstone, which ends the lease for all clients at once.
//
// Timers do not survive a restart. The replica must then either count the whole TTL again, or trust the wall clock. The
// first is right for a lock, which must not end early, but would revive an expired one-time token. So it depends on the
// {@link LeaseKind}. "Exclusive" (`Lease.isExclusive`) is not a kind, but covers two of them:
//
//     kind        the write                    exclusive   with a timer, it ends by   after a restart
//     plain       has no condition             no          timer or wall clock        the wall clock ends it
//     inferred    has a condition              yes         the timer alone            the wall clock ends it
//     requested   also asks for a lock         yes         the timer alone            its timer is restored
//
// No lease of more than 60 s is `inferred`. A renewal may inherit its kind (`sequencer/strong/next-version.ts`).

/** The longest lease that is inferred, and the longest that a restart of its replicas may begin again in full. */
export const SHORT_LEASE_MS_MAX = 60_000;
/** Covers the default limit on clock offsets, in both directions. */
const CLOCK_MARGIN_MS = 1_000;
/** Starts the id of a requested lease. Stored records have it, so it cannot become a flag of its own. */
const REQUESTED_ID_PREFIX = "ffffff";

export type LeaseKind =
  /** An ordinary TTL. It ends by a timer or by the wall clock, whichever is first. */
  | "plain"
  /**
   * The client asked for an exclusive lease. A timer ends it, and its tombstone is then written. The wall clock counts
   * only if every replica that responds has dropped the timer at its memory limit (`LeaseTimers`).
   */
  | "requested"
  /**
   * Any other conditional write. It may be a lock or a one-time token, so it must neither end early nor be prolonged.
   * Only a timer that started with the write counts. Without one, as after a restart, the wall clock ends it.
   */
  | "inferred";

export function kindOfLease(lease: Lease | undefined): LeaseKind {
  if (lease?.isExclusive !== true) return "plain";
  return lease.id.startsWith(REQUESTED_ID_PREFIX) ? "requested" : "inferred";
}

/**
 * Whether a `strong` version is a lock, a leadership or a registration. This is the only definition: nodes report it to
 * clients, and bulk operations rely on it. The label counts because releases up to 0.8.0 store a long lock as `plain`.
 */
export function isLease({ content, expiresAt, lease }: Version): boolean {
  if (content === undefined || expiresAt === undefined) return false;
  return kindOfLease(lease) === "requested" || isLabelled(content.contentType);
}

/** {@link isLease} as a field of a response, for a version of any mode: only `strong` ones have a `lease`. */
export function leaseFlagOf(version: Version): true | undefined {
  return version.lease !== undefined && isLease(version) ? true : undefined;
}

export function isLongLease(lease: Lease | undefined): lease is Lease {
  return lease !== undefined && lease.ms > SHORT_LEASE_MS_MAX && kindOfLease(lease) === "requested";
}

/**
 * Whether a conditional put that does not ask for a lease still renews this version's. It stores ordinary data only
 * without a TTL, or with another value and a TTL that is long, and longer than the lease: a job's result then replaces
 * the claim on it.
 */
export function renewsLease(
  { content, lease }: Version,
  {
    value,
    ttlSeconds,
  }: { readonly value: Uint8Array | undefined; readonly ttlSeconds: number | undefined },
): boolean {
  if (lease === undefined || kindOfLease(lease) !== "requested" || ttlSeconds === undefined)
    return false;
  if (value !== undefined && content !== undefined && equalBytes(value, content.value)) return true;
  return ttlMsOf(ttlSeconds) <= Math.max(lease.ms, SHORT_LEASE_MS_MAX);
}

/** A touch renews a lock with any TTL. Removing the TTL makes it ordinary data. */
export function touchKeepsLease(version: Version, ttlSeconds: number | undefined): boolean {
  return ttlSeconds !== undefined && isLease(version);
}

/** @param ballot that of the proposal which starts the lease */
export function leaseOf(
  { timestamp, writeId }: VersionIdentity,
  ms: number,
  kind: LeaseKind,
  ballot?: Ballot,
): Lease {
  // The id includes the ballot, because two proposals for the same write can assign the same timestamp: the one just
  // after the current version's. With the same id, the timer of the abandoned one would end the other's lease.
  const hash = hash64(`${timestamp}/${writeId}${ballot ?? ""}`);
  if (kind === "requested")
    return {
      id: REQUESTED_ID_PREFIX + hash.slice(REQUESTED_ID_PREFIX.length),
      ms,
      isExclusive: true,
    };
  // Ordinary data must not become a lock by chance.
  const id = hash.startsWith(REQUESTED_ID_PREFIX) ? `0${hash.slice(1)}` : hash;
  return { id, ms, isExclusive: kind === "inferred" && ms <= SHORT_LEASE_MS_MAX };
}

/**
 * The time until a `strong` version expires: 0 or less if it has, Infinity if it has no TTL.
 *
 * @param leftMs an upper bound on the rest of its lease, by a monotonic clock; undefined if none is known
 */
export function expiresInMs(
  { expiresAt = Infinity, lease }: Pick<Version, "expiresAt" | "lease">,
  { leftMs, wallMs }: { readonly leftMs: number | undefined; readonly wallMs: number },
): number {
  if (lease === undefined) return expiresAt - wallMs;
  if (leftMs === undefined) {
    // The wall clock must decide. A lock gets a margin, as this clock may be ahead of the one that set `expiresAt`.
    return expiresAt - wallMs + (kindOfLease(lease) === "requested" ? CLOCK_MARGIN_MS : 0);
  }
  return lease.isExclusive ? leftMs : Math.min(leftMs, expiresAt - wallMs);
}

/**
 * Whether a replica stores the lease so long after its write that a timer from now would prolong it, as after a repair
 * or a rebalance.
 */
export function isLateCopy({ ms }: Lease, expiresAt: number, wallMs: number): boolean {
  const ageMs = wallMs - (expiresAt - ms);
  return ageMs >= Math.min(ms, CLOCK_MARGIN_MS);
}
