import type { BucketName } from "../../core/ids.ts";
import { isPurging, mirrorRefused, type Mirror } from "../../core/mirror/mirror.ts";
import { markDiverged, enterPhase } from "../../core/mirror/transitions.ts";
import type { MirrorModules } from "./modules.ts";
import { checkOrigin, writablePeer } from "./add-mirror.ts";

export async function freeze(
  bucket: BucketName,
  local: Mirror,
  modules: MirrorModules,
): Promise<void> {
  const { localSite } = modules;
  if (isPurging(local)) throw mirrorRefused("a reseed is already in progress");
  const { mirror: source } = await writablePeer(bucket, local, modules);
  await checkOrigin(bucket, { local, peer: source }, modules);
  await localSite.barrier(bucket, local);
  if (local.phase === "diverged" && local.peerId === source.id) return;
  await localSite.change(bucket, local, markDiverged(local, source));
  await localSite.barrier(bucket, local);
}

export async function reseed(
  bucket: BucketName,
  local: Mirror,
  revision: number,
  { localSite }: MirrorModules,
): Promise<void> {
  if (["joining", "clearing", "copying"].includes(local.phase) && local.revision > revision) return;
  if (local.phase !== "diverged" || local.revision !== revision)
    throw mirrorRefused(
      "the mirror has changed since it was frozen, so the saved differences may be incomplete; start again",
    );
  const collected = localSite.collectedDeletes(
    bucket,
    local,
    await localSite.barrier(bucket, local),
  );
  const role = local.role === "two-way" ? local.role : "target";
  await localSite.change(
    bucket,
    local,
    enterPhase(local, "joining", { role, collected, isPaused: false }),
  );
}
