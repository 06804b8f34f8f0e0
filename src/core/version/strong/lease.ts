import { hash64 } from "../../encoding/hash.ts";
import type { Ballot } from "./ballot.ts";
import type { Lease, Version, VersionIdentity } from "../version.ts";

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
  /** The client asked for an exclusive lease. Only a timer ends it, and its tombstone is then written. */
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
