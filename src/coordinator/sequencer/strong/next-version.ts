import { KvError } from "../../../core/errors.ts";
import { kindOfLease, renewsLease, touchKeepsLease } from "../../../core/version/strong/lease.ts";
import type { WriteEffects } from "../../../core/version/update.ts";
import type { Content, Version } from "../../../core/version/version.ts";
import { ttlStartMsOf, type AssignedTimestamp } from "../../quorum/assign-timestamp.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import type { WritePlan } from "../../quorum/write-plan.ts";

// Decides the content and the kind of lease of a `strong` key's next version, where they depend on the current one.
//
// `core/version/strong/lease.ts` explains the kinds of lease: `plain` is an ordinary TTL, `requested` is a lock that
// the client has asked for, and `inferred` may be a lock.

/**
 * Completes a write from the key's current value:
 *
 * - A touch, which writes the current value again with a new TTL, becomes a put. Its content is the one that this Paxos
 *   round found, so however late it runs, it cannot bring back an earlier value.
 * - A conditional write over a `requested` lease may renew the lock, even without flag or label.
 *
 * @param live the key's value; undefined if it has none
 */
export function effectivePlan(plan: SequencerPlan, live: Version | undefined): WritePlan {
  const leaseKind = kindOfLease(live?.lease);
  if (plan.write.update === undefined) {
    const renews =
      plan.write.condition !== undefined &&
      live !== undefined &&
      renewsLease(live, {
        value: plan.write.content?.value,
        ttlSeconds: plan.write.ttlSeconds ?? plan.bucketTtlSeconds,
      });
    return renews ? { ...plan, leasing: leaseKind } : plan;
  }
  if (plan.write.update.kind === "increment" || live === undefined) {
    throw new KvError("internal", `the proposer cannot run this ${plan.write.update.kind}`);
  }
  plan.write.update.kind satisfies "touch";
  // A touch's TTL is its own, never the bucket's default.
  const ordinary = leaseKind === "inferred" ? leaseKind : plan.leasing;
  const leasing =
    live.lease !== undefined && touchKeepsLease(live, plan.write.ttlSeconds)
      ? "requested"
      : ordinary;
  return { ...withContent(plan, live.content), bucketTtlSeconds: undefined, leasing };
}

/** An update as the put of its result. */
export function withContent(plan: WritePlan, content: Content | undefined): WritePlan {
  return { ...plan, write: { ...plan.write, content } };
}

/** With `keepTtl`, a put inherits the expiry of the value that it replaces, and its lease, whose timers run on. */
export function withKeptTtl(
  next: Version,
  { write: { keepTtl } }: WritePlan,
  live: Version | undefined,
): Version {
  if (keepTtl !== true || live === undefined || next.content === undefined) return next;
  return { ...next, expiresAt: live.expiresAt, lease: live.lease };
}

/**
 * A transaction's staged version at the commit's timestamp. A new TTL counts from that timestamp, which all of the
 * transaction's keys share, so equal TTLs end together. An inherited one has the lease of `replaced`, and stays.
 */
export function committedVersion(
  staged: Version,
  replaced: Version | undefined,
  commit: AssignedTimestamp,
): Version {
  const { lease } = staged;
  const hasNewTtl = lease !== undefined && lease.id !== replaced?.lease?.id;
  const expiresAt = hasNewTtl ? ttlStartMsOf(commit) + lease.ms : staged.expiresAt;
  return { ...staged, timestamp: commit.timestamp, expiresAt };
}

/** What the response reports about the write, beyond its timestamp. */
export function effectsOf(
  written: Version,
  replaced: Version | undefined,
): WriteEffects | undefined {
  if (written.content === undefined) return { removed: replaced !== undefined };
  return written.expiresAt === undefined ? undefined : { expiresAt: written.expiresAt };
}
