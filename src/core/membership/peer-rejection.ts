import type { NodeInfo } from "../releases/node-info.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig, Finalisation } from "../layout/cluster-config.ts";
import { isAtBaseline } from "../layout/finalisation.ts";
import { successorOf } from "../layout/replacements.ts";
import type { MirrorConfig } from "../mirror/mirror.ts";
import {
  BASELINE,
  FORMAT_RELEASE,
  isEarlier,
  RELEASE_WITHOUT_NODE_INFO,
} from "../releases/release.ts";
import { refusalKindOf } from "./refusal-kind.ts";

// Whether a node accepts a connection with an authenticated peer. It refuses a peer that was removed from the cluster
// (`refusalOfRemovedPeer`) or replaced (`refusalOfReplacedPeer`), or that belongs to another cluster or runs too old a
// release (`refusalOfPeer`). Each reason is a sentence that both sides log. Peers and `kv` parse these sentences across
// releases, so their wording is fixed.
//
// Each side sends its node info in the handshake: its release, the id of its data directory, the directory ids with
// which it has seen the other side (`remembered`), and its cluster identity. Unlike `--cluster-id`, that is random. A
// cluster gets it when it first finalises a release, which a new cluster does once all its members are connected.

/**
 * Release 0.12.0 may derive another write id from an `Idempotency-Key` than this release does: until its cluster and the
 * other site of each mirror are finalised, and for this long afterwards. A retry that met a node of each would apply twice.
 */
const OTHER_WRITE_IDS_MS = 20 * 60_000;

/** What a node knows when it receives a peer's node info. */
interface LocalNode extends Pick<NodeInfo, "directoryId" | "remembered">, MirrorConfig {
  readonly id: NodeId;
  /** The last finalised upgrade, with its release and the cluster identity. Earlier releases can no longer join. */
  readonly finalisation: Finalisation | undefined;
  /** The peer's directory id at the time when `ConfigManager` fetched another cluster's configuration from it. */
  readonly otherClusterDirectoryId?: string | undefined;
  /** As `NodeInfo.since`; undefined on a node that depends on its peers for the cluster configuration. */
  readonly since?: number | undefined;
  readonly wallMs: number;
}

/**
 * The reason for refusing a removed node. Its data is stale, and could bring back keys that were deleted since.
 *
 * @returns undefined if the node was not removed
 */
export function refusalOfRemovedPeer(
  { removedDirectories, layout }: Pick<ClusterConfig, "removedDirectories" | "layout">,
  { peer, nodeInfo }: { readonly peer: NodeId; readonly nodeInfo: NodeInfo | undefined },
): string | undefined {
  const directory = nodeInfo?.directoryId;
  const isDirectoryRemoved = directory !== undefined && removedDirectories?.has(directory) === true;
  // A full member, one from before the current rebalance, is never refused for its directory. A joining one is.
  const isRemoved = layout.isDead(peer) || (isDirectoryRemoved && !layout.isFullMember(peer));
  if (!isRemoved) return undefined;
  return `'${peer}' was removed from the cluster: to add it again, start it with an empty directory`;
}

/** The reason for refusing a member's old machine; undefined for any other peer. See `layout/replacements.ts`. */
export function refusalOfReplacedPeer(
  { replacements }: Pick<ClusterConfig, "replacements">,
  { peer, nodeInfo }: { readonly peer: NodeId; readonly nodeInfo: NodeInfo | undefined },
): string | undefined {
  const successor = successorOf(replacements, peer, nodeInfo);
  if (successor === undefined) return undefined;
  return `'${peer}' was replaced by the node at ${successor}: stop the old one at ${nodeInfo?.ownAddress ?? "its earlier address"}, and disable its service. Only if the replacement is lost, start the old one once with --accept-data-loss true`;
}

/** Whether the reason says that this particular node was removed or replaced. Either side may reject the other. */
export function isRemovalOf(node: NodeId, reason: string): boolean {
  const what = partsOfRefusal(reason)?.what ?? "";
  return (
    what === `'${node}' was removed from the cluster` || what.startsWith(`'${node}' was replaced `)
  );
}

/**
 * Whether an unknown peer says that this node stores data of its cluster (`established`). If that peer also has a later
 * layout, this node may have lost its disk and restarted with a stale `--peers` list, and must stop serving. Being
 * invited to join does not count: `kv member add` accepts any address, even that of a node in another cluster.
 */
export function claimsAsMember(nodeInfo: NodeInfo | undefined): boolean {
  return nodeInfo?.established === true;
}

/**
 * Whether an unknown peer with the same epoch number has known a member with this node's id and address. A node that
 * only waits to be added lists this one too, but has never been connected to it.
 */
export function remembersAsMember(nodeInfo: NodeInfo | undefined): boolean {
  return nodeInfo?.established === true && nodeInfo.remembered !== undefined;
}

/** Whether the handshake sends this reason to `node`, a non-member, in place of the general "not a member". */
export function isSentToUnknownPeer(node: NodeId, reason: string): boolean {
  return isRemovalOf(node, reason) || refusalKindOf(reason) === "other-cluster";
}

/**
 * The reason for refusing a peer for its cluster or release; undefined if there is none. See also {@link
 * refusalOfRemovedPeer}.
 */
export function refusalOfPeer(
  local: LocalNode,
  { peer, nodeInfo }: { readonly peer: NodeId; readonly nodeInfo: NodeInfo | undefined },
): string | undefined {
  const { id, finalisation } = local;
  if (nodeInfo !== undefined && isOfOtherCluster(local, nodeInfo)) {
    const peerIdentity = nodeInfo.identity ?? "still to come";
    const ownIdentity = finalisation?.identity ?? "still to come";
    return `'${peer}' belongs to another cluster of the same name (its identity is ${peerIdentity}, that of '${id}' is ${ownIdentity}): correct --peers, and give each cluster a --cluster-id and a --secret of its own`;
  }
  const release = nodeInfo?.release ?? RELEASE_WITHOUT_NODE_INFO;
  const refusal = releaseRefusal(local, { peer, release, since: nodeInfo?.since });
  return refusal && `'${peer}' runs release ${release}, and ${refusal}`;
}

function releaseRefusal(
  local: LocalNode,
  {
    peer,
    release,
    since,
  }: { readonly peer: NodeId; readonly release: string; readonly since: number | undefined },
): string | undefined {
  const { id, finalisation } = local;
  const stopAll = `stop all nodes and start them on ${FORMAT_RELEASE}`;
  if (finalisation !== undefined && isAtBaseline(local)) {
    const { release: final } = finalisation;
    if (isEarlier(release, final))
      return `this cluster's upgrade to ${final} is final: start '${peer}' with ${final} or a later release`;
    return isEarlier(release, FORMAT_RELEASE) ? otherWriteIdsRefusal(local) : undefined;
  }
  if (isEarlier(release, BASELINE))
    return `'${id}' needs peers on ${BASELINE} or later: ${stopAll}`;
  // Below the baseline, a node of 0.12.0 serves clients with features switched off, unless the cluster is new. A node
  // without a configuration must connect, to learn whether the cluster is below it at all.
  const isNewCluster = finalisation === undefined && local.since === 0 && since === 0;
  if (!isEarlier(release, FORMAT_RELEASE) || isNewCluster || local.since === undefined)
    return undefined;
  return `the upgrade to ${BASELINE} is not final: start '${id}' on ${BASELINE} again, run \`kv upgrade finalise --yes\`, and upgrade ${OTHER_WRITE_IDS_MS / 60_000} minutes later; or ${stopAll}`;
}

/** See {@link OTHER_WRITE_IDS_MS}. */
function otherWriteIdsRefusal(local: LocalNode): string | undefined {
  const { id, finalisation, mirrors = [], since = 0, wallMs } = local;
  const minutes = OTHER_WRITE_IDS_MS / 60_000;
  let switchedAtMs = finalisation?.idsSwitchedAtMs ?? -Infinity;
  // Connections are checked again at each configuration change, and a reseed must not split a running cluster. It may
  // name a new peer before that has reported its release, which 0.12.0 also dates as a switch.
  for (const [bucket, { idsSwitchedAtMs = Infinity, peerId, phase, upgradedPeerId }] of mirrors) {
    const isPaired = peerId !== undefined && !["diverged", "joining", "removed"].includes(phase);
    if (isPaired && upgradedPeerId !== peerId)
      return `the other site of bucket '${bucket}' is not finalised at ${BASELINE}: start '${id}' on ${BASELINE} again, finalise that site or remove the mirror, and upgrade ${minutes} minutes later`;
    if (idsSwitchedAtMs <= since) switchedAtMs = Math.max(switchedAtMs, idsSwitchedAtMs);
  }
  const leftMs = switchedAtMs + OTHER_WRITE_IDS_MS - wallMs;
  if (leftMs <= 0) return undefined;
  return `the upgrade to ${BASELINE} was finalised under ${minutes} minutes ago, here or at a mirror's other site: wait ${Math.ceil(leftMs / 60_000)} min, and '${id}' connects to it`;
}

function isOfOtherCluster(local: LocalNode, nodeInfo: NodeInfo): boolean {
  const identity = local.finalisation?.identity;
  // This includes two nodes without an identity, which are taken to be of the same cluster.
  if (nodeInfo.identity === identity) return false;
  if (nodeInfo.identity !== undefined && identity !== undefined) return true;
  // One of the two has no cluster identity. It may have missed the finalisation, or have an empty disk.
  const isKnownToBeOfOtherCluster =
    nodeInfo.directoryId !== undefined && nodeInfo.directoryId === local.otherClusterDirectoryId;
  if (isKnownToBeOfOtherCluster) return true;
  // Each side must be a stranger to the other. If n1 has only lost its disk, n2 does not know n1's new directory, but
  // n1 remembers none for n2. If both remember other directories, they have met other nodes with these ids.
  return (
    isUnknownDirectory(nodeInfo.directoryId, local) &&
    isUnknownDirectory(local.directoryId, nodeInfo)
  );
}

/** Whether a node remembers directories for its peer, and `directoryId`, the peer's present one, is not among them. */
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
    /^(?:refused: )?('[^']+' (?:belongs to another cluster|runs release|was removed|was replaced).+?): (.+)$/.exec(
      reason,
    ) ?? [];
  return what === undefined || advice === undefined ? undefined : { what, advice };
}
