import { addressText, isWildcard, type Address } from "../../../core/address.ts";
import { isLoopback } from "../../../core/config/parse-config.ts";
import type { CredentialStatus } from "../../../core/access/credential-status.ts";
import { mayReadAll, mayUse } from "../../../core/access/permissions.ts";
import type { User } from "../../../core/access/users.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { isFinal } from "../../../core/layout/finalisation.ts";
import { epochHashText } from "../../../core/layout/layout.ts";
import type { Member } from "../../../core/layout/member.ts";
import { finalisationBlocker } from "../../../core/layout/member-releases.ts";
import { refusalKindOf } from "../../../core/membership/refusal-kind.ts";
import type { MirrorStatus } from "../../../core/mirror/status.ts";
import { planInProgress } from "../../../core/plans/requested-changes.ts";
import { FORMAT_RELEASE } from "../../../core/releases/release.ts";
import type { NodeView, SalvageLoss } from "../../../ports/node-view.ts";
import type { QuorumRepairStatus } from "../../../core/buckets/quorum-transition.ts";

// Formats this node's view of the cluster for `GET /v1/cluster` and `GET /v1/nodes`. The field names are public API,
// described in docs/openapi.yaml.

export interface ClusterJson {
  readonly [field: string]: unknown;
  readonly salvageLoss?: SalvageLoss | undefined;
  readonly credentials?: CredentialStatus | undefined;
  readonly mirrors?: readonly MirrorStatus[] | undefined;
  readonly quorumRepairs?: readonly QuorumRepairStatus[] | undefined;
}

/**
 * The body of `GET /v1/cluster`, without the buckets. Clients get it through `statusVisibleTo`. Some field names are
 * older than today's terms:
 *
 *     documentVersion  the version of the cluster configuration; `version` is that of the software
 *     cutOff           describes the network partition that isolates this node
 *     diskLacks        what a read-only node's disk is short of; `diskShortfall` says how much must be freed
 *     kept             partitions that a rebalance left in place, because their new replica was down
 *     transfer         the rebalance in progress
 *     drain            the nodes whose earlier operations the rebalance waits for
 *     arriving…        partitions that the rebalance has yet to copy to this node
 *     stuckIntents     keys that a transaction has held for too long
 *     salvageLoss      what the salvage of a damaged database may have lost, and no replica can supply
 */
export function clusterJson(view: NodeView): ClusterJson {
  const { layout, version } = view.clusterConfig;
  const { arrivingBlockers = [], arrivingProgress, failingWorkers = 0, stuckIntents = 0 } = view;
  return {
    clusterId: view.clusterId,
    node: view.id,
    role: view.role,
    version: view.version,
    state: view.state,
    access: { ...view.access, users: view.access.users ?? null },
    epoch: layout.epoch.number,
    epochHash: epochHashText(layout.epoch),
    documentVersion: version,
    partitions: layout.partitionCount,
    clockProblem: view.clockProblem ?? null,
    clockOffsetMaxMs: view.clockOffsetMaxMs,
    cutOff: view.cutOff ?? null,
    diskLacks: view.diskLacks ?? null,
    diskShortfall: view.diskShortfall ?? null,
    diskRefusesCopies: view.diskRefusesCopies,
    tombstoneGc: view.tombstoneGc,
    resync: view.resync ?? null,
    damaged: view.isDamaged,
    ...(failingWorkers > 0 && { failingWorkers }),
    load: view.load,
    quarantinedRecords: view.quarantinedRecords || undefined,
    credentials: view.credentials?.(),
    options: view.options,
    ...(stuckIntents > 0 && { stuckIntents }),
    ...(view.salvageLoss && { salvageLoss: view.salvageLoss }),
    kept: Object.fromEntries(layout.kept),
    transfer: transferJson(view),
    drain: drainJson(view),
    arriving: view.arriving,
    // The time left for the copy: 0 if a member has nothing to copy, and null if there is no estimate.
    arrivingMs:
      view.role === "member" && view.arriving === 0 ? 0 : (arrivingProgress?.leftMs ?? null),
    arrivingProgress,
    ...(arrivingBlockers.length > 0 && { arrivingBlockers }),
    upgrade: upgradeJson(view),
    members: membersJson(view),
    coordinators: view.coordinators,
    mirrors: view.mirrors,
    quorumRepairs: view.quorumRepairs,
  };
}

function membersJson(view: NodeView): object[] {
  // For each member, when an earlier release last used its data directory.
  const releaseSince = new Map(view.upgrade.releases.map((member) => [member.id, member.since]));
  return view.clusterConfig.layout.members.map((member) => {
    const { state, release, clockOffset, listen } = view.member(member.id);
    return {
      ...memberFacts(member),
      clientAddress: listen && clientAddressOf(listen, member.address),
      release: release ?? null,
      releaseSince: timeText(releaseSince.get(member.id)),
      state: state.kind,
      reason: "reason" in state ? state.reason : null,
      refusal: state.kind === "unreachable" ? (refusalKindOf(state.reason) ?? null) : null,
      dnsProblem: "dnsProblem" in state ? state.dnsProblem : undefined,
      suspectMs: state.kind === "suspect" ? Math.round(state.forMs) : null,
      clockOffsetMs: clockOffset === undefined ? null : Math.round(clockOffset.offsetMs),
    };
  });
}

/** Where others reach a member's client port; undefined if only its own machine can. */
function clientAddressOf(listen: Address, peer: Address): string | undefined {
  if (isWildcard(listen)) return addressText({ host: peer.host, port: listen.port });
  return isLoopback(listen) && !isLoopback(peer) ? undefined : addressText(listen);
}

/** Removes what the user may not see, and the field `mirrors` if none is left. */
export function statusVisibleTo(
  user: User,
  { mirrors = [], salvageLoss: loss, quorumRepairs = [], ...others }: ClusterJson,
): ClusterJson {
  const repairs = quorumRepairs.filter(({ bucket }) => mayUse(user, bucket as BucketName));
  const rest = repairs.length === 0 ? others : { ...others, quorumRepairs: repairs };
  const visible = mirrors.filter(({ bucket }) => mayReadAll(user, bucket as BucketName));
  const salvageLoss = loss && {
    refusedBuckets: loss.refusedBuckets.filter((name) => mayUse(user, name)),
    undefinedBuckets: loss.undefinedBuckets.filter(({ name }) => mayUse(user, name)),
  };
  if (rest.credentials !== undefined && user.role !== "operator") {
    const unusable = rest.credentials.unusable.map(({ files }) => ({ files }));
    rest.credentials = { ...rest.credentials, unusable, loaded: undefined };
  }
  const status = salvageLoss === undefined ? rest : { ...rest, salvageLoss };
  return visible.length === 0 ? status : { ...status, mirrors: visible };
}

/** The buckets that the user may access. */
export function bucketsJson({ buckets }: ClusterConfig, user: User): object {
  return {
    bucketsShown: user.grants === undefined ? "all" : "own",
    buckets: [...buckets]
      .filter(([name]) => mayUse(user, name))
      .map(([name, bucket]) => ({ name, ...bucket, isNDefault: undefined })),
  };
}

/**
 * The progress of the upgrade to the release that this node runs. An upgrade can be rolled back until it is finalised.
 * `awaited` says what prevents the finalisation; if nothing does, `finalAt` says when it is due.
 */
export function upgradeJson({
  baselineWait,
  clusterConfig,
  upgrade,
}: Pick<NodeView, "baselineWait" | "clusterConfig" | "upgrade">): unknown {
  const { finalisation } = clusterConfig;
  const awaited = isFinal(clusterConfig)
    ? undefined
    : (baselineWait ?? finalisationBlocker(FORMAT_RELEASE, clusterConfig, upgrade.releases));
  const isScheduled = !isFinal(clusterConfig) && awaited === undefined;
  return {
    // This build's release without the patch number, and the latest release that has been finalised.
    release: FORMAT_RELEASE,
    final: finalisation?.release ?? null,
    identity: finalisation?.identity ?? null,
    awaited: awaited ?? null,
    finalAt: isScheduled ? timeText(upgrade.finalAtMs) : null,
  };
}

/** 0 means that there is no time. */
function timeText(ms: number | undefined): string | null {
  return ms === undefined || ms === 0 ? null : new Date(ms).toISOString();
}

/** A member's fields from the cluster configuration, which are the same on every node. */
export function memberFacts({ id, zone, address, weight = 1 }: Member): object {
  return { id, zone: zone ?? null, weight, peerAddress: addressText(address) };
}

function drainJson({ drain }: Pick<NodeView, "drain">): unknown {
  if (drain === undefined) return null;
  const { awaited, leftMs } = drain;
  return { awaited, leftMs: leftMs === undefined ? null : Math.round(leftMs) };
}

/**
 * The rebalance in progress. `dead` has the leaving members that were declared dead, `adjust` those that get another
 * zone or weight, and `awaited` those for which the current stage waits.
 */
function transferJson({
  awaited,
  clusterConfig,
}: Pick<NodeView, "awaited" | "clusterConfig">): unknown {
  const { fullMembers, transfer } = clusterConfig.layout;
  const wanted = planInProgress(clusterConfig);
  if (transfer === undefined || wanted === undefined) return null;
  const from = fullMembers.map(({ id }) => id);
  const to = transfer.to.map(({ id }) => id);
  const { adjust, dead } = wanted;
  const kept = Object.fromEntries(transfer.kept ?? []);
  return { stage: transfer.stage, from, to, dead, kept, adjust: adjust.map(memberFacts), awaited };
}
