import type { BucketProperties } from "../buckets/bucket.ts";
import { queryQuorumMin } from "../buckets/quorum-sizes.ts";
import { quorumsInUse } from "../buckets/quorum-transition.ts";

/**
 * Another member's reachability from this node. `ended`: nothing listens at its address, so it serves no clients.
 * `lost`: this node cannot reach it, but other nodes may.
 */
export type Reachability = "reached" | "ended" | "lost";

/**
 * Whether this node is on the minority side of a network partition and should leave clients to other nodes: it has lost
 * more members than it reaches (including itself), and with them the quorum of some bucket.
 *
 * An `ended` member is on neither side, so the last running node keeps serving. It is still missing from quorums.
 * Neither half of an even split is a minority, nor is either node of a two-node cluster. If three or more nodes all
 * lose each other, each is in a minority: none can distinguish that from the far more common case that it alone is
 * isolated, and none can serve most requests.
 *
 * @param isMember false for a coordinator-only node, which does not count itself
 * @param hasUsers the cluster stores users, so that even weak quorums need a majority
 */
export function isInMinority(
  reachabilities: readonly Reachability[],
  buckets: Iterable<Pick<BucketProperties, "n" | "r" | "w">>,
  {
    isMember = true,
    hasUsers = false,
  }: { readonly isMember?: boolean; readonly hasUsers?: boolean } = {},
): boolean {
  const reachedPeers = reachabilities.filter((reachability) => reachability === "reached").length;
  const reached = isMember ? reachedPeers + 1 : reachedPeers;
  const lost = reachabilities.filter((reachability) => reachability === "lost").length;
  if (lost <= reached) return false;
  if (hasUsers) return true;
  // Assume the worst key of each bucket: all lost and ended members are among its N replicas. A write also needs
  // `queryQuorumMin` replicas, for the query of the key's newest timestamp.
  const unreached = reachabilities.length - reachedPeers;
  for (const bucket of buckets) {
    const { n } = bucket;
    const { r, w } = quorumsInUse(bucket);
    if (n - unreached < Math.max(r, w, queryQuorumMin({ n, r, w }))) return true;
  }
  return false;
}
