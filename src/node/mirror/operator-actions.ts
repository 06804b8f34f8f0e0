import type { BucketName } from "../../core/ids.ts";
import { isPurging, refused } from "../../core/mirror/mirror.ts";
import type { MirrorAction, PromotionAction } from "../../core/mirror/status.ts";
import { enter } from "../../core/mirror/transitions.ts";
import type { ActionModules } from "./action-modules.ts";
import { add, settingsOf } from "./add-mirror.ts";
import { cancelPromotion, extrapolatedFloor, forcePromotion, startPromotion } from "./promotion.ts";
import { freeze, reseed } from "./reseed.ts";

/** Runs an operator's request against the current state. @throws KvError as `Mirrors.apply` */
export async function applyAction(
  bucket: BucketName,
  action: MirrorAction,
  modules: ActionModules,
): Promise<void> {
  if (action.action === "add") return add(bucket, action, modules);
  const { local } = modules;
  const own = local.mirror(bucket);
  switch (action.action) {
    case "set":
      return local.change(bucket, own, { ...own, ...settingsOf(action, own) });
    case "pause":
    case "resume":
      if (action.action === "pause" && (own.phase === "promoting" || own.phase === "demoting"))
        throw refused(
          "a promotion is in progress, and pausing it would leave both sites read-only",
        );
      return local.change(bucket, own, { ...own, isPaused: action.action === "pause" });
    case "promote":
    case "cancel-promotion":
      return applyPromotion([bucket], action, modules);
    case "freeze":
      return freeze(bucket, own, modules);
    case "reseed":
      return reseed(bucket, own, action.revision, modules);
  }
}

export function applyPromotion(
  buckets: readonly BucketName[],
  action: PromotionAction,
  modules: ActionModules,
): Promise<void> {
  if (action.action === "cancel-promotion") return cancelPromotion(buckets, modules);
  return (action.force === true ? forcePromotion : startPromotion)(buckets, modules);
}

export async function removeMirror(bucket: BucketName, modules: ActionModules): Promise<void> {
  const { local } = modules;
  const own = local.mirror(bucket);
  if (isPurging(own)) throw refused("the old copy is being deleted; retry when that has finished");
  const { checkpoint } = await local.quorum(own, { bucket });
  // A target becomes writable, as in a forced promotion.
  const timestampFloor =
    own.role === "target"
      ? extrapolatedFloor(bucket, own, checkpoint, modules)
      : own.timestampFloor;
  await local.change(bucket, own, enter(own, "removed", { timestampFloor, peerUrls: [] }));
}
