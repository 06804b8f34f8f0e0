import type { ConvergenceAction, MemberConvergence, RepairStatus } from "../../core/convergence.ts";
import { utf8Text } from "../../core/encoding/bytes.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { decodeReportResponse } from "../../core/messages/response.ts";
import { isKnownTo } from "../../core/releases/features.ts";
import { reasonText } from "../../core/response.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Membership } from "../membership/membership.ts";
import { requestPeer } from "../request-peer.ts";
import type { LocalConvergence } from "./local-convergence.ts";

/** Below the timeout of `kv status`, so that a hung member does not hide the others. */
const RESPONSE_MS_MAX = 1_400;

interface ConvergenceReportsModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Pick<Membership, "nodeInfoOf" | "transport" | "view">;
  /** undefined on a coordinator-only node. */
  readonly local?: Pick<LocalConvergence, "handle">;
}

/** Sends the action to all members, and collects their states. */
export async function collectConvergence(
  action: ConvergenceAction,
  timeoutMs: number | undefined,
  modules: ConvergenceReportsModules,
): Promise<RepairStatus> {
  const { clock, clusterConfig, local, self } = modules;
  const deadline = clock.now() + Math.min(timeoutMs ?? Infinity, RESPONSE_MS_MAX);
  const reports = clusterConfig().layout.members.map(async ({ id }) =>
    id === self && local !== undefined
      ? local.handle(action)
      : query(id, action, deadline, modules),
  );
  return { members: await Promise.all(reports) };
}

async function query(
  peer: NodeId,
  action: ConvergenceAction,
  deadline: Instant,
  { clock, clusterConfig, membership }: ConvergenceReportsModules,
): Promise<MemberConvergence> {
  const { release } = membership.view(peer);
  if (release === undefined) return unknown(peer, "it is unreachable");
  if (!isKnownTo(membership.nodeInfoOf(peer), "convergence")) {
    return unknown(peer, `it runs release ${release}, which does not report or start repairs`);
  }
  const response = await requestPeer(
    { peer, request: { kind: "convergence", action }, deadline },
    decodeReportResponse,
    { clock, clusterConfig, transport: membership.transport },
  );
  if (response.kind !== "ok") return unknown(peer, `it ${reasonText(response.reason)}`);
  try {
    // Not validated further: the peer is authenticated.
    return JSON.parse(utf8Text(response.value) ?? "") as MemberConvergence;
  } catch {
    return unknown(peer, "its response is not valid JSON");
  }
}

function unknown(node: NodeId, reason: string): MemberConvergence {
  return { node, state: "unknown", reason, verifiedAgoMs: null, repair: null };
}
