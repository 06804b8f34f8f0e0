import type { NodeInfo } from "../releases/features.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig, Finalisation } from "../layout/cluster-config.ts";
import { isEarlier, PEER_RELEASE_MIN, SILENT_RELEASE } from "../releases/release.ts";
import { refusalKindOf } from "./refusal-kind.ts";

// Whether a node accepts a connection with an authenticated peer. It rejects a peer that was removed from the cluster,
// belongs to another cluster, or runs too old a release. Each reason is a sentence for operators, which both sides log.
//
// Each side sends its node info in the handshake: its release, the id of its data directory, the directory ids that it
// remembers for the other side, and its cluster identity. That is a random id, which a cluster gets when its first
// upgrade is finalised.

/** What a node knows when it receives a peer's node info. */
interface LocalNode extends Pick<NodeInfo, "directoryId" | "remembered"> {
  readonly id: NodeId;
  /** The last finalised upgrade, with its release and the cluster identity. Earlier releases can no longer join. */
  readonly finalisation: Finalisation | undefined;
  /** The id of the data directory with which the peer has presented another cluster's configuration. */
  readonly otherClusterDirectoryId?: string | undefined;
}

/**
 * The reason for rejecting a removed node, whose data may have since been deleted or is being copied from other
 * replicas. Peers and `kv` parse the sentences in this file across releases, so their wording is fixed.
 *
 * @returns undefined if the node was not removed
 */
export function removalOf(
  { removedDirectories, layout }: Pick<ClusterConfig, "removedDirectories" | "layout">,
  { peer, nodeInfo }: { readonly peer: NodeId; readonly nodeInfo: NodeInfo | undefined },
): string | undefined {
  const directory = nodeInfo?.directoryId;
  // A peer that an operator has declared dead is always rejected. One whose data directory is listed as removed is
  // rejected only once it no longer counts as a member (`isFullMember`), that is, after its decommission has ended.
  const isDirectoryRemoved = directory !== undefined && removedDirectories?.has(directory) === true;
  if (!layout.isDead(peer) && (!isDirectoryRemoved || layout.isFullMember(peer))) return undefined;
  return `'${peer}' was removed from the cluster: to add it again, start it with an empty directory`;
}

/** Whether the reason says that this particular node was removed. Either side of a connection may reject the other. */
export function isRemovalOf(node: NodeId, reason: string): boolean {
  return partsOfRefusal(reason)?.what === `'${node}' was removed from the cluster`;
}

/**
 * Whether an unknown peer counts this node as an established member of its cluster. If so, this node may have lost its
 * disk and restarted with a stale `--peers` list, and must stop serving. A mere invitation says nothing about this node:
 * `kv member add` accepts any address, including that of a node in another cluster.
 */
export function claimsAsMember(nodeInfo: NodeInfo | undefined): boolean {
  if (nodeInfo?.established !== undefined) return nodeInfo.established;
  // Releases up to 0.5.0 do not send this field, but remember the data directory of every member that they have met.
  // A peer without a cluster identity is assumed to claim this node in any case.
  return nodeInfo?.identity === undefined || nodeInfo.remembered !== undefined;
}

/** Whether this reason is sent to a non-member, because it is more specific than "not a member". */
export function isSentToUnknownPeer(node: NodeId, reason: string): boolean {
  return isRemovalOf(node, reason) || refusalKindOf(reason) === "other-cluster";
}

/**
 * The reason for rejecting a peer with this node info, worded for the operators of both nodes; undefined to accept
 * it.
 */
export function refusalOfPeer(
  local: LocalNode,
  { peer, nodeInfo }: { readonly peer: NodeId; readonly nodeInfo: NodeInfo | undefined },
): string | undefined {
  const { id, finalisation } = local;
  if (nodeInfo !== undefined && isOfOtherCluster(local, nodeInfo)) {
    const [peerIdentity, ownIdentity] = [nodeInfo.identity, finalisation?.identity].map(
      (it) => it ?? "still to come",
    );
    return `'${peer}' belongs to another cluster of the same name (its identity is ${peerIdentity}, that of '${id}' is ${ownIdentity}): correct --peers, and give each cluster a --cluster-id and a --secret of its own`;
  }
  // `SILENT_RELEASE` is assumed for a peer that sends no node info. A peer needs the later of two releases: the oldest
  // that this build supports (`PEER_RELEASE_MIN`), and the finalised one.
  const running = nodeInfo?.release ?? SILENT_RELEASE;
  const isFinalisationStricter =
    finalisation !== undefined && !isEarlier(finalisation.release, PEER_RELEASE_MIN);
  const required = isFinalisationStricter ? finalisation.release : PEER_RELEASE_MIN;
  if (!isEarlier(running, required)) return undefined;
  return isFinalisationStricter
    ? `'${peer}' runs release ${running}, and this cluster's upgrade to ${required} is final: start '${peer}' with ${required} or a later release`
    : `'${peer}' runs release ${running}, and '${id}' needs peers on ${required} or later: upgrade the cluster one release at a time, or stop all nodes and start them on the new release`;
}

function isOfOtherCluster(local: LocalNode, nodeInfo: NodeInfo): boolean {
  const identity = local.finalisation?.identity;
  // This includes two nodes without an identity, which are taken to be of the same cluster.
  if (nodeInfo.identity === identity) return false;
  if (nodeInfo.identity !== undefined && identity !== undefined) return true;
  // One of the two has no cluster identity. It may have missed the finalisation, or have an empty disk.
  const isKnownToBeOfOtherCluster =
    nodeInfo.directoryId !== undefined && nodeInfo.directoryId === local.otherClusterDirectoryId;
  return (
    isKnownToBeOfOtherCluster ||
    (isUnknownDirectory(nodeInfo.directoryId, local) &&
      isUnknownDirectory(local.directoryId, nodeInfo))
  );
}

/**
 * Whether the other side remembers data directories for this node id, but not this one. If n1 has lost its disk, n2
 * does not know n1's new directory, but n1 then remembers nothing about n2. If each remembers other directories for the
 * other, the two have never met, and so belong to different clusters.
 */
function isUnknownDirectory(
  directoryId: string | undefined,
  { remembered = [] }: Pick<NodeInfo, "remembered">,
): boolean {
  return directoryId !== undefined && remembered.length > 0 && !remembered.includes(directoryId);
}

/**
 * Splits a rejection into problem and advice. One that the peer has sent begins with "refused: ".
 *
 * @returns undefined for any other reason
 */
export function partsOfRefusal(reason: string): { what: string; advice: string } | undefined {
  const [, what, advice] =
    /^(?:refused: )?('[^']+' (?:belongs to another cluster|runs release|was removed).+?): (.+)$/.exec(
      reason,
    ) ?? [];
  return what === undefined || advice === undefined ? undefined : { what, advice };
}
