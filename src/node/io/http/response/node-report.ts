import { KvError } from "../../../../core/errors.ts";
import { utf8, utf8Text } from "../../../../core/encoding/bytes.ts";
import type { Report } from "../../../../core/messages/report.ts";
import type { NodeView, PeerReport } from "../../../../ports/node-view.ts";
import type { Traffic } from "../../traffic/traffic-log.ts";
import { clusterJson } from "./cluster-json.ts";

const OUT_OF_SERVICE: ReadonlyMap<NodeView["state"], string> = new Map([
  ["starting", "the node is new and has not reached its cluster yet"],
  ["draining", "the node is draining"],
  ["left", "the node has left the cluster"],
]);

/**
 * Why the node is not ready; undefined: it is. Not ready is a node whose clients had better ask another one. What the nodes
 * have in common, such as too few replicas or full disks, is no reason: it must not take all of them out of service.
 */
export function notReadyReason(view: NodeView): KvError | undefined {
  const why = OUT_OF_SERVICE.get(view.state);
  if (why !== undefined) {
    // A wrong secret or peer list keeps a node in `starting` for ever, and only this detail names the cause.
    const cause = view.state === "starting" && view.cutOff !== undefined ? `: ${view.cutOff}` : "";
    const reason =
      view.state === "starting" || view.state === "draining" ? view.state : "left-cluster";
    return new KvError("starting-or-draining", `${why}${cause}`, { reason });
  }
  if (view.clockProblem !== undefined) return new KvError("clock-unsafe", view.clockProblem);
  if (view.cutOff !== undefined) return new KvError("cut-off", view.cutOff);
  return undefined;
}

/** One node of `GET /v1/nodes`. */
interface NodeReport {
  readonly node: string;
  readonly state: "ready" | "not-ready" | "unreachable";
  readonly reason: string | null;
  readonly status: object | null;
  readonly traffic: Traffic | null;
}

/** As it tells of itself. */
export function nodeReport(view: NodeView, traffic: Traffic): NodeReport {
  const objection = notReadyReason(view);
  return {
    node: view.id,
    state: objection === undefined ? "ready" : "not-ready",
    reason: objection?.message ?? null,
    status: clusterJson(view),
    traffic,
  };
}

/** What a node hands to another one that is asked how it is. */
export function ownReport(view: NodeView, traffic: Traffic): Report {
  return utf8(JSON.stringify(nodeReport(view, traffic)));
}

/** What another node has said, or why it has said nothing. */
export function heardReport(heard: PeerReport): NodeReport {
  const { node } = heard;
  const silent = { node, status: null, traffic: null };
  if (!("report" in heard)) return { ...silent, state: heard.state, reason: heard.reason };
  try {
    // It comes from a node that knows the secret, and what a later release adds is for the page to judge.
    return { ...(JSON.parse(utf8Text(heard.report) ?? "") as NodeReport), node };
  } catch {
    return { ...silent, state: "not-ready", reason: "the node's status report is not valid JSON" };
  }
}
