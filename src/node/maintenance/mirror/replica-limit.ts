import { KvError } from "../../../core/errors.ts";
import type { ConfigChange } from "../../../core/layout/config-change.ts";
import { mirrorOf } from "../../../core/mirror/mirror.ts";
import type { MirrorModules } from "./modules.ts";
import { SIBLINGS_REPLICAS_MAX } from "../../../core/version/siblings/successor.ts";

/**
 * Refuses a higher N that gives a two-way `siblings` mirror too many replicas. Only the other site knows its own N.
 * @throws KvError `bucket-property-invalid`, `mirror-peer-failed`
 */
export async function checkMirroredReplicas(
  change: ConfigChange,
  { clusterConfig, peerSite }: Pick<MirrorModules, "clusterConfig" | "peerSite">,
): Promise<void> {
  if (change.kind !== "plan" && change.kind !== "put") return;
  const sizes = change.kind === "plan" ? change.sizes : [[change.name, change.properties] as const];
  for (const [name, { n = 0 }] of sizes) {
    const bucket = clusterConfig().buckets.get(name);
    const mirror = mirrorOf(clusterConfig(), name);
    if (bucket?.mode !== "siblings" || n <= bucket.n) continue;
    if (mirror?.role !== "two-way" || mirror.peerId === undefined) continue;
    const peerN = (await peerSite.request(name, mirror)).properties.n;
    if (n + peerN <= SIBLINGS_REPLICAS_MAX) continue;
    const detail = `n: a two-way siblings bucket has at most ${SIBLINGS_REPLICAS_MAX} replicas at both sites together, and '${name}' has ${peerN} at the other site`;
    throw new KvError("bucket-property-invalid", detail);
  }
}
