import { hash64 } from "../../encoding/hash.ts";
import type { Ballot } from "./ballot.ts";
import type { Lease, Version, VersionIdentity } from "../version.ts";

// Decides when a `strong` value with a TTL expires. Clients build locks on this (docs/design/012-leases.md).
//
// Invariant: a lease that a client requested as exclusive (of at most 60 s) lasts for its whole TTL, counted from when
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
// Timers do not survive a restart, after which an exclusive lease may start again. That is right for a lock, but would
// revive a one-time token. {@link LeaseKind} says which values get which treatment.

/**
 * The longest exclusive lease. Monotonic clocks do not survive a restart, so when all replicas restart, an exclusive
 * lease may start again. This limits for how long.
 */
export const EXCLUSIVE_MS_MAX = 60_000;
/** Covers the default limit on clock offsets, in both directions. */
const CLOCK_MARGIN_MS = 1_000;
/**
 * Starts the id of a requested lease. It is not a flag of its own, because 0.6.0 would read any other flag as "not
 * exclusive" during a rolling upgrade.
 */
const REQUESTED_ID_PREFIX = "ffffff";

export type LeaseKind =
  /** An ordinary TTL. It ends by a timer or by the wall clock, whichever is first. */
  | "plain"
  /**
   * The client asked for an exclusive lease. A timer ends it, and its tombstone is then written. The wall clock counts
   * only if every replica that responds has evicted its timer.
   */
  | "requested"
  /**
   * Any other conditional write: a lock, or just as well a one-time token. Only timers that started with the write
   * measure it, and a lost one does not start again. Without such a timer, the wall clock ends it.
   */
  | "inferred";

export function kindOfLease(lease: Lease | undefined): LeaseKind {
  if (lease?.isExclusive !== true) return "plain";
  return lease.id.startsWith(REQUESTED_ID_PREFIX) ? "requested" : "inferred";
}

/** @param ballot that of the proposal which starts the lease */
export function leaseOf(
  { timestamp, writeId }: VersionIdentity,
  ms: number,
  kind: LeaseKind,
  ballot?: Ballot,
): Lease {
  // Two proposals over the same version may both take its successor as their timestamp, even for the same write. The
  // timer of the abandoned one must not end the other's lease.
  const hash = hash64(`${timestamp}/${writeId}${ballot ?? ""}`);
  const prefix = kind === "requested" ? REQUESTED_ID_PREFIX : "";
  const id = prefix + hash.slice(prefix.length);
  return { id, ms, isExclusive: kind !== "plain" && ms <= EXCLUSIVE_MS_MAX };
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
