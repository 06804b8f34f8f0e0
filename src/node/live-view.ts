import { VERSION } from "../core/releases/build.ts";
import type { Config } from "../core/config/config.ts";
import type { AccessView, NodeView } from "../ports/node-view.ts";
import type { ServedNode } from "./served-node.ts";

interface LiveViewModules {
  readonly access: () => AccessView;
  readonly isDraining: () => boolean;
  readonly node: ServedNode;
  readonly isDamaged: () => boolean;
  readonly failingWorkers?: () => number;
}

/**
 * Implements `NodeView`, from which the HTTP layer renders the node's status. Whatever can change is a getter, so
 * one view always shows current values. A coordinator-only node has no `memberStatus`, and gets the defaults.
 * `NodeView` documents the fields.
 */
export function liveView(config: Config, modules: LiveViewModules): NodeView {
  const { access, isDamaged, isDraining, node } = modules;
  const status = node.memberStatus;
  return {
    ...constantsOf(config),
    get access() {
      return access();
    },
    get clusterConfig() {
      return node.clusterConfig;
    },
    get state() {
      return isDraining() ? "draining" : stateOf(node);
    },
    get clockProblem() {
      return node.clockProblem;
    },
    get arePeersSilent() {
      return node.arePeersSilent;
    },
    get cutOff() {
      return node.cutOff;
    },
    get diskLacks() {
      return status?.diskLacks;
    },
    get diskShortfall() {
      return status?.diskShortfall;
    },
    get diskRefusesCopies() {
      return status?.diskRefusesCopies ?? false;
    },
    get tombstoneGc() {
      return status?.tombstoneGc;
    },
    get arrivingBlockers() {
      return status?.arrivingBlockers;
    },
    get arrivingProgress() {
      return status?.arrivingProgress;
    },
    get mirrors() {
      return node.mirrors.latest();
    },
    get resync() {
      return status?.resync;
    },
    get salvageLoss() {
      return status?.salvageLoss;
    },
    get failingWorkers() {
      return modules.failingWorkers?.();
    },
    get stuckIntents() {
      return status?.stuckIntents;
    },
    get isDamaged() {
      return isDamaged();
    },
    get coordinators() {
      return status?.coordinators ?? [];
    },
    get arriving() {
      return status?.arriving ?? 0;
    },
    get awaited() {
      return status?.awaited ?? [];
    },
    get drain() {
      return status?.drain;
    },
    get timestamp() {
      return status?.timestamp;
    },
    get upgrade() {
      return node.upgrade;
    },
    ...methodsOf(node),
  };
}

type Method =
  | "bucket"
  | "compaction"
  | "convergence"
  | "member"
  | "writePause"
  | "reports"
  | "usage";

function methodsOf(node: ServedNode): Pick<NodeView, Method> {
  return {
    member: (id) => node.member(id),
    reports: () => node.reports.others(),
    compaction: (action, timeoutMs) => node.compaction(action, timeoutMs),
    writePause: node.writePause,
    convergence: (action, timeoutMs) => node.convergence(action, timeoutMs),
    usage: (timeoutMs) => node.usage(timeoutMs),
    bucket: (name) => node.clusterConfig.buckets.get(name),
  };
}

function stateOf({ hasClusterConfig, memberStatus }: ServedNode): NodeView["state"] {
  // A coordinator-only node has no `memberStatus`: it never was a member, and so has not left.
  if (memberStatus?.isMember === false) return "left";
  if (!hasClusterConfig) return "starting";
  return memberStatus?.readOnly === true ? "read-only" : "ready";
}

function constantsOf(
  config: Config,
): Pick<NodeView, "clockOffsetMaxMs" | "clusterId" | "id" | "role" | "version"> {
  const { clockOffsetMaxMs, clusterId, id, role } = config;
  return { clockOffsetMaxMs, clusterId, id, role, version: VERSION };
}
