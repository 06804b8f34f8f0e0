import { KvError } from "../../core/errors.ts";
import type { Condition } from "../../core/version/strong/condition.ts";
import { isLabelled } from "../../core/version/strong/lease-label.ts";
import { kindOfLease, type LeaseKind } from "../../core/version/strong/lease.ts";
import type { WriteEffects } from "../../core/version/update.ts";
import type { Content, Version } from "../../core/version/version.ts";
import type { ForwardPlan } from "../rounds/forward.ts";
import type { WritePlan } from "../rounds/replicate.ts";

// Decides the content and the kind of lease of a `strong` key's next version, where they depend on the current one.
// `core/version/strong/lease.ts` explains the kinds: `plain` is an ordinary TTL, and the other two may be locks.

/**
 * The kind of lease that a write asks for, should it have a TTL. A conditional write is `requested` as a lock by a
 * flag, or by the `; lease=` label that the client's locks add to the content type. Any other conditional write may be
 * a lock too, which is `inferred`.
 */
export function leaseKindFor(
  condition: Condition | undefined,
  content: Content | undefined,
): LeaseKind {
  if (condition === undefined) return "plain";
  if (condition.lease === true || isLabelled(content?.contentType)) return "requested";
  return "inferred";
}

/**
 * The plain write that a plan amounts to. A touch takes its content from the version that this round found, so however
 * late it runs, it cannot bring back an earlier one. A touch or a conditional write of an exclusive lease renews it.
 *
 * @param live the key's value; undefined if it has none
 */
export function effectivePlan(plan: ForwardPlan, live: Version | undefined): WritePlan {
  const leaseKind = kindOfLease(live?.lease);
  if (plan.update === undefined) {
    const renews = leaseKind === "requested" && plan.condition !== undefined;
    return renews ? { ...plan, leasing: leaseKind } : plan;
  }
  if (plan.update.kind === "increment" || live === undefined) {
    throw new KvError("internal", `the proposer cannot run this ${plan.update.kind}`);
  }
  plan.update.kind satisfies "touch";
  // A touch keeps a lock a lock. Its TTL is its own, never the bucket's default.
  const leasing = leaseKind === "plain" ? plan.leasing : leaseKind;
  return { ...plan, content: live.content, bucketTtlSeconds: undefined, leasing };
}

/** What the response reports about the write, beyond its timestamp. */
export function effectsOf(
  written: Version,
  replaced: Version | undefined,
): WriteEffects | undefined {
  if (written.content === undefined) return { removed: replaced !== undefined };
  return written.expiresAt === undefined ? undefined : { expiresAt: written.expiresAt };
}
