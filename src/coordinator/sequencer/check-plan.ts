import { attemptAgeMsMax } from "../../core/attempts/attempt.ts";
import type { WriteClass } from "../../core/limits/free-space.ts";
import { isWritable } from "../../core/mirror/mirror.ts";
import { reasonText } from "../../core/response.ts";
import { reserveWriteOf } from "../../core/usage/reserve-writes.ts";
import { RECENT_MS } from "../../core/version/recent-writes.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { notSequenced, type SequencerPlan } from "./sequencer-plan.ts";
import type { BatchModules } from "./strong/operation-batch.ts";

export interface CheckModules extends Pick<BatchModules, "clock" | "windowLimits"> {
  readonly replicas: Replicas;
  /** Whether the local disk would accept such a version. */
  readonly hasSpaceFor: (write: WriteClass) => boolean;
}

/** @throws KvError if this node must not run the operation */
export function checkPlan(plan: SequencerPlan, modules: CheckModules): void {
  const { hasSpaceFor, replicas } = modules;
  // The partition has moved away, and the coordinator does not know that yet. A `siblings` version created here would
  // not be on the local disk, yet this actor's next version would appear to supersede it.
  if (!plan.preferenceList.includes(replicas.self))
    throw notSequenced(plan, "no longer owns the key's partition");
  if (plan.action === "write") {
    // A nearly full disk rejects ordinary writes, but keeps a reserve for deletes and leases.
    if (!hasSpaceFor("client") && !hasSpaceFor(reserveWriteOf(plan.write) ?? "client"))
      throw notSequenced(plan, reasonText("no-space"));
    if (!isWritable(plan.mirror)) throw notSequenced(plan, "has the bucket as a read-only mirror");
  }
  if (isTooOld(plan, modules))
    throw notSequenced(plan, "got it too late to rule out that a retry was applied");
  // Steps belong to transactions, which only `strong` buckets have.
  if (plan.step !== undefined && plan.properties.mode !== "strong")
    throw notSequenced(plan, "has the bucket in another mode");
}

/** Whether this attempt is so late that a retry may have overtaken it, and its write id been dropped since. */
function isTooOld(
  { write: { sentAfter } }: SequencerPlan,
  { clock, windowLimits }: CheckModules,
): boolean {
  const ageMs = sentAfter === undefined ? 0 : clock.now() - sentAfter;
  // Write ids are kept for at least `RECENT_MS`, so the first test settles most cases. An older attempt is still safe
  // unless it is from before `agedUpTo`, up to which ids may have been dropped.
  return ageMs > RECENT_MS && ageMs > attemptAgeMsMax(clock.wallMs(), windowLimits().agedUpTo);
}
