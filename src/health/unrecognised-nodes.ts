import type { ClusterStatus } from "../client/calls/cluster-status.ts";
import { namesText } from "./names.ts";
import { refusalOf, remedyForRefused } from "./refusals.ts";
import { canChange } from "./removal-advice.ts";
import type { Problem } from "./report.ts";

/**
 * Whether no member talks to the node. Either it is outdated or of another cluster, or none of the other nodes that were
 * asked counts it among the members, while it knows one of them, or is refused by those that it knows.
 */
export function isUnrecognised(status: ClusterStatus, statuses: readonly ClusterStatus[]): boolean {
  if (isForeign(status, statuses)) return true;
  // No member knows a node without data by its list.
  if (status.role === "coordinator") return isLockedOut(status);
  if (isOutdated(status, statuses)) return true;
  const others = othersThan(status, statuses).filter((other) => !isOutdated(other, statuses));
  const isKnown = others.some((other) => names(other, status));
  return !isKnown && (others.some((other) => names(status, other)) || isRefused(status));
}

/** Whether it serves another cluster of the same name. The cluster with the most endpoints counts, or else the first. */
function isForeign(status: ClusterStatus, statuses: readonly ClusterStatus[]): boolean {
  const own = servedIdentity(status);
  if (own === undefined) return false;
  const all = statuses
    .filter(({ clusterId }) => clusterId === status.clusterId)
    .flatMap((other) => servedIdentity(other) ?? []);
  if (all.every((identity) => identity === own)) return false;
  const count = (identity: string): number => all.filter((one) => one === identity).length;
  return all.toSorted((a, b) => count(b) - count(a))[0] !== own;
}

function servedIdentity({ state, upgrade }: ClusterStatus): string | undefined {
  return state === "starting" ? undefined : (upgrade?.identity ?? undefined);
}

/** Whether a coordinator-only node reaches no member, and never has or is refused. */
function isLockedOut(status: ClusterStatus): boolean {
  return (
    status.members.every(({ state }) => state === "unreachable") &&
    (status.state === "starting" || remedyForRefused(status) !== undefined)
  );
}

/** Whether it is new, and every member that it finds has another list of members. */
function isRefused(status: ClusterStatus): boolean {
  return (
    status.state === "starting" &&
    refusing(status).length > 0 &&
    status.members.every(({ state }) => state === "self" || state === "unreachable")
  );
}

function refusing({ members }: ClusterStatus): readonly string[] {
  return members.filter((member) => refusalOf(member) === "peer-list").map(({ id }) => id);
}

/** Whether it is a member with a new directory that knows none of the nodes which know how the members have changed. */
function isOutdated(status: ClusterStatus, statuses: readonly ClusterStatus[]): boolean {
  if (status.state !== "starting") return false;
  const later = othersThan(status, statuses).filter(({ epoch }) => epoch > status.epoch);
  return (
    later.some((other) => names(other, status)) && !later.some((other) => names(status, other))
  );
}

function othersThan(
  status: ClusterStatus,
  statuses: readonly ClusterStatus[],
): readonly ClusterStatus[] {
  const own = servedIdentity(status);
  return statuses
    .filter(({ clusterId, node }) => node !== status.node && clusterId === status.clusterId)
    .filter((other) => own === undefined || (servedIdentity(other) ?? own) === own);
}

function names({ members }: ClusterStatus, { node }: ClusterStatus): boolean {
  return members.some(({ id }) => id === node);
}

/** The one problem of such a node. Whatever else it says about the cluster is of no use. */
export function unrecognisedNodeProblem(
  status: ClusterStatus,
  newest: ClusterStatus | undefined,
): Problem {
  const { members, node } = status;
  const [identity, expected] = [servedIdentity(status), newest && servedIdentity(newest)];
  if (identity !== undefined && expected !== undefined && identity !== expected) {
    return {
      what: `${node} belongs to another cluster of the same name (its identity is ${identity}, not ${expected})`,
      advice: `Check each cluster on its own: correct -e. Keep the data directory of ${node}: it holds that cluster's keys. A --cluster-id and a secret for each cluster keep them apart.`,
    };
  }
  if (status.role === "coordinator") return lockedOutProblem(status, newest);
  if (newest !== undefined && names(newest, status)) {
    return {
      what: `${node} takes no requests: its --peers list is older than the last change of the members`,
      advice: `Keep its data directory, in case it holds keys of another cluster. Stop it, then start it with a new --data directory and --peers ${newest.members.map(peerOf).join(",")}`,
    };
  }
  const own = members.find(({ id }) => id === node);
  const peer = own === undefined ? `${node}=HOST:PORT` : peerOf(own);
  if (newest === undefined) {
    return {
      what: `${node} is running, but is not a member of the cluster that it finds: the member list of ${refusing(status).join(", ")} is another`,
      advice: `\`kv member add ${peer} -e URL\` adds it, with the URL of a member. If it was a member before, \`kv status\` with both URLs tells how to start it. If the whole cluster is new, give all its nodes the same --peers.`,
    };
  }
  const add = canChange(newest)
    ? `\`kv member add ${peer}\` adds it.`
    : "It can be added once the members are up.";
  return {
    what: `${node} is running, but is not a member`,
    advice: `${add} If it has left the cluster, stop it.`,
  };
}

function lockedOutProblem(status: ClusterStatus, newest: ClusterStatus | undefined): Problem {
  const { members, node } = status;
  const reasons = [...new Set(members.map(({ reason }) => reason))].map((reason) => {
    const ids = members.filter((member) => member.reason === reason).map(({ id }) => id);
    return `${namesText(ids)} (${reason ?? "unreachable"})`;
  });
  const peers = newest?.members.map(peerOf).join(",");
  const isStale = peers !== undefined && peers !== members.map(peerOf).join(",");
  const remedy =
    remedyForRefused(status) ??
    "Check that the members are running, that its --peers has their present peer addresses, and the network between them.";
  return {
    what: `the coordinator-only node ${node} reaches no member: ${namesText(reasons)}`,
    advice: isStale ? `${remedy} The members are now: --peers ${peers}` : remedy,
  };
}

/** As in `--peers`. */
function peerOf({ id, zone, peerAddress }: ClusterStatus["members"][number]): string {
  return `${id}${typeof zone === "string" ? `@${zone}` : ""}=${peerAddress}`;
}
