import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import type { Absent } from "../../core/quorum/availability.ts";
import { effectProblems } from "../effect-problems.ts";
import { effectsOf, mayBeDown } from "../effects.ts";
import { overloadProblems } from "../limits/overload.ts";
import { listed } from "../names.ts";
import type { EndpointReport } from "../report.ts";
import { changedSecret, restartObstacles } from "./credentials.ts";

/** An entry of `GET /v1/nodes`. */
export type NodeReport = Omit<EndpointReport, "endpoint"> & {
  readonly node: string;
  readonly process?: { readonly address: string; readonly uptimeSeconds: number };
};

/** The reports of all nodes, as one of them has collected them. */
export interface ClusterSnapshot {
  /** The status of that node. Only this one lists the buckets. */
  readonly source: ClusterStatus;
  readonly nodes: readonly NodeReport[];
}

export interface StopCheck {
  /** `downtime`: requests would fail even if all other members were healthy, so waiting does not help. */
  readonly verdict: "safe" | "unsafe" | "downtime";
  /** The buckets that would be unavailable. */
  readonly effects: readonly string[];
  /** What is wrong with the nodes. */
  readonly causes: readonly string[];
  /** Set if the nodes would not start or rejoin with their present files. */
  readonly cannotRejoin?: true;
}

const OVERLOAD_WARNING = "the cluster is overloaded, and may refuse more while a node is down";
const NONE: ReadonlySet<string> = new Set();

/** Adds to a check of the quorums whether the nodes could come back. */
export function withRestartCheck(
  check: StopCheck,
  { nodes }: ClusterSnapshot,
  ids: readonly string[],
): StopCheck {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const obstacles = restartObstacles(ids, statuses);
  const warnings = statuses.filter(({ node }) => ids.includes(node)).flatMap(changedSecret);
  const causes = [...check.causes, ...obstacles, ...warnings];
  if (obstacles.length === 0) return { ...check, causes };
  const verdict = check.verdict === "safe" ? "unsafe" : check.verdict;
  return { ...check, verdict, causes, cannotRejoin: true };
}

/**
 * Whether every remaining node could still read and write every bucket at its R and W without these nodes. It ignores
 * whatever does not affect a quorum, such as the differences in settings that a rolling restart is there to remove.
 *
 * The caller has checked that `layoutOf(source)` is defined.
 *
 * @param acceptsDowntime allows the failures that no healthy cluster could avoid
 */
export function checkStop(
  snapshot: ClusterSnapshot,
  ids: readonly string[],
  acceptsDowntime: boolean,
): StopCheck {
  const { source, nodes } = snapshot;
  const ahead = nodes.find(({ status }) => (status?.documentVersion ?? 0) > source.documentVersion);
  if (ahead !== undefined) {
    const cause = `${ahead.node} has a newer cluster configuration than ${source.node}`;
    return { verdict: "unsafe", effects: [], causes: [cause] };
  }
  const members = nodes.filter(({ node }) => source.members.some(({ id }) => id === node));
  const stopping = members.map(({ node }) => node).filter((id) => ids.includes(id));
  if (stopping.every((id) => isDown(id, members))) {
    return { verdict: "safe", effects: [], causes: stopping.map((id) => `${id} is already down`) };
  }
  const staying = members.filter(({ node }) => !ids.includes(node));
  const coordinators = nodes.flatMap(({ node, state, status }) =>
    state === "ready" && status !== null && !ids.includes(node) ? [status] : [],
  );
  const { views, causes } = viewsAfter(stopping, staying, coordinators);
  const unavoidable = failuresOf(source, { down: new Set(stopping), unread: NONE, full: NONE });
  if (unavoidable.length > 0) {
    // Quorums are larger while partitions move, and may count a dead member that is being removed.
    if (!acceptsDowntime && source.transfer) {
      const moving = [...causes, "a rebalance is in progress"];
      return { verdict: "unsafe", effects: unavoidable, causes: moving };
    }
    if (!acceptsDowntime) return { verdict: "downtime", effects: unavoidable, causes };
    return { verdict: causes.length === 0 ? "safe" : "unsafe", effects: unavoidable, causes };
  }
  const effects = views.map((view) => failuresOf(source, view)).find((it) => it.length > 0) ?? [];
  // Only a warning, because more workers or a larger machine need a restart.
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const warnings = overloadProblems(statuses).map(() => OVERLOAD_WARNING);
  const verdict = effects.length === 0 ? "safe" : "unsafe";
  return { verdict, effects, causes: [...causes, ...warnings] };
}

/** A minority cannot tell: the member may be serving clients on the other side of a network partition. */
function isDown(member: string, members: readonly NodeReport[]): boolean {
  const statuses = members.flatMap(({ status }) => status ?? []);
  return (
    2 * statuses.length >= members.length &&
    statuses.every((status) =>
      status.members.some(({ id, state }) => id === member && state === "unreachable"),
    )
  );
}

/** The members that each coordinator would have to do without. The views differ if only some links are broken. */
function viewsAfter(
  stopping: readonly string[],
  staying: readonly NodeReport[],
  coordinators: readonly ClusterStatus[],
): { readonly views: readonly Absent[]; readonly causes: readonly string[] } {
  const [down, unread, full] = [new Set(stopping), new Set<string>(), new Set<string>()];
  const causes: string[] = [];
  for (const { node, state, reason, status } of staying) {
    const exclude = (from: Set<string>, cause: string): void => {
      from.add(node);
      causes.push(`${node} ${cause}`);
    };
    if (status === null) exclude(down, `sends no status: ${reason ?? state}`);
    else if (state !== "ready") exclude(down, `is not ready: ${reason ?? status.state}`);
    if (status?.resync) exclude(unread, "is resyncing");
    if (status?.damaged === true) exclude(unread, "has a corrupt database");
    if (status?.state === "read-only") exclude(full, "is read-only: its disk is nearly full");
  }
  const views = new Map<string, Absent>([["", { down, unread, full }]]);
  for (const { node, members } of coordinators) {
    const unreached = members.filter((it) => mayBeDown(it) && !down.has(it.id)).map(({ id }) => id);
    if (unreached.length === 0) continue;
    causes.push(`${node} cannot reach ${listed(unreached)}`);
    views.set(unreached.join(), { down: new Set([...down, ...unreached]), unread, full });
  }
  return { views: [...views.values()], causes };
}

function failuresOf(source: ClusterStatus, absent: Absent): readonly string[] {
  return effectProblems(effectsOf(source, absent), absent).map(({ what }) => what);
}
