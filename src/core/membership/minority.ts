import type { BucketProperties } from "../buckets/bucket.ts";
import { queryQuorumMin } from "../buckets/query-quorum-size.ts";

/**
 * How another member looks from this node. `ended`: nothing listens at its address any more, so it serves nobody.
 * `lost`: this node does not reach it, which says nothing about others.
 */
export type Reachability = "reached" | "ended" | "lost";

/**
 * Whether this node had better leave clients to others: more members are lost to it than it reaches, itself included,
 * and with them it has lost the quorum of some bucket. These members may well reach each other.
 *
 * Members that have ended do not count, so the last one that runs goes on. Neither half of a cluster that is cut in the
 * middle is outnumbered, and no node of a cluster of two ever is. If each of three nodes or more loses all others at
 * once, each is outnumbered: none can tell this from a cut around itself alone, which is far more common, and none can
 * do what most clients ask for.
 *
 * @param isMember this node; otherwise it coordinates only, and does not count itself
 */
export function isInMinority(
  sights: readonly Reachability[],
  buckets: Iterable<Pick<BucketProperties, "n" | "r" | "w">>,
  { isMember = true }: { readonly isMember?: boolean } = {},
): boolean {
  const seen = sights.filter((sight) => sight === "reached").length;
  const reached = isMember ? seen + 1 : seen;
  const lost = sights.filter((sight) => sight === "lost").length;
  if (lost <= reached) return false;
  const unreached = sights.length - seen;
  for (const { n, r, w } of buckets) {
    if (n - unreached < Math.max(r, w, queryQuorumMin({ n, r, w }))) return true;
  }
  return false;
}
