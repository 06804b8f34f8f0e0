import type { BucketName } from "../../core/ids.ts";
import { isPurging, refused, type Mirror } from "../../core/mirror/mirror.ts";
import { diverged, enter } from "../../core/mirror/transitions.ts";
import type { ActionModules } from "./action-modules.ts";
import { checkOrigin, writablePeer } from "./add-mirror.ts";

export async function freeze(
  bucket: BucketName,
  own: Mirror,
  modules: ActionModules,
): Promise<void> {
  const { local } = modules;
  if (isPurging(own)) throw refused("a reseed is already in progress");
  const { mirror: source } = await writablePeer(bucket, own, modules);
  await checkOrigin(bucket, { own, peer: source }, modules);
  await local.barrier(bucket, own);
  if (own.phase === "diverged" && own.peerId === source.id) return;
  await local.change(bucket, own, diverged(own, source));
  await local.barrier(bucket, own);
}

export async function reseed(
  bucket: BucketName,
  own: Mirror,
  revision: number,
  { local }: ActionModules,
): Promise<void> {
  if (["joining", "clearing", "copying"].includes(own.phase) && own.revision > revision) return;
  if (own.phase !== "diverged" || own.revision !== revision)
    throw refused(
      "the mirror has changed since it was frozen, so the saved differences may be incomplete; start again",
    );
  const collected = local.collectedDeletes(bucket, own, await local.barrier(bucket, own));
  const role = own.role === "two-way" ? own.role : "target";
  await local.change(bucket, own, enter(own, "joining", { role, collected, isPaused: false }));
}
