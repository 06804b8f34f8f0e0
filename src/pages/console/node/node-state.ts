import type { ClusterStatus } from "../../../client/calls/cluster-status.ts";
import { majority } from "../../../core/buckets/bucket.ts";
import { areApart, devNameOf } from "../../../core/membership/dev-network.ts";
import { reachOf } from "../../../health/minority.ts";
import type { NodeReport, Nodes } from "./nodes-response.ts";
import type { DevNodeView } from "../../../ports/dev-nodes.ts";

export interface NodeState {
  readonly word: string;
  readonly tone: "good" | "warn" | "bad" | "quiet";
}

const READY: NodeState = { word: "Ready", tone: "good" };
const NOT_READY: NodeState = { word: "Not ready", tone: "warn" };

/**
 * Whether `kv dev` has cut a running node from the one that serves the page, which therefore cannot tell its state.
 */
export function isPartitioned(id: string, { node, dev, devNetwork }: Partial<Nodes>): boolean {
  const name = devNameOf(id);
  const isRunning = dev?.some((it) => it.node === name && it.state === "running") === true;
  return isRunning && devNetwork !== undefined && areApart(devNetwork, devNameOf(node ?? ""), name);
}

/** Whether `kv dev` has stopped or paused the node, which therefore serves no clients. */
export function isStopped(id: string, dev: Nodes["dev"] | undefined): boolean {
  return dev?.some(({ node, state }) => node === devNameOf(id) && state !== "running") === true;
}

/** Whether `kv dev` runs the node as a member, named n1, n2 and so on, but the cluster has removed or not yet added it. */
export function isOutsider(id: string, { nodes }: Partial<Nodes>): boolean {
  return /^n\d+$/.test(id) && nodes?.every(({ node }) => node !== id) === true;
}

/** @param dev the state of the node's process in `kv dev` */
export function nodeStateOf(
  { node, state, status }: NodeReport,
  dev?: DevNodeView,
  response: Partial<Nodes> = {},
): NodeState {
  if (dev !== undefined && isOutsider(node, response))
    return { word: "Not a member", tone: "quiet" };
  if (dev?.state === "paused") return { word: "Paused", tone: "bad" };
  if (isPartitioned(node, response)) return { word: "Partitioned", tone: "bad" };
  // Only `kv dev` knows that a process has ended. Any other node may be running behind a network partition.
  if (state === "unreachable")
    return { word: dev?.state === "ended" ? "Down" : "Unreachable", tone: "bad" };
  if (status === null) return state === "ready" ? READY : NOT_READY;
  if (status.clockProblem !== null) return { word: "Clock skew", tone: "bad" };
  if (status.cutOff !== null) return { word: "Isolated", tone: "bad" };
  if (status.damaged) return { word: "Data corrupt", tone: "bad" };
  const label = STATE_LABELS.get(status.state);
  if (label !== undefined) return label;
  if (state === "not-ready") return NOT_READY;
  if (majorityProblem(status) !== undefined) return { word: "No majority", tone: "bad" };
  return status.resync !== null ? { word: "Resyncing", tone: "warn" } : READY;
}

/**
 * `/readyz` stays green on the last running node, so that load balancers keep an endpoint. Its quorum requests still fail.
 *
 * @returns undefined if the node reaches a majority of the members
 */
export function majorityProblem(status: ClusterStatus): string | undefined {
  const { reached, counted, hasMajority } = reachOf(status);
  return hasMajority
    ? undefined
    : `it reaches ${reached} of ${counted} members; a majority is ${majority(counted)}`;
}

const STATE_LABELS: ReadonlyMap<string, NodeState> = new Map([
  ["read-only", { word: "Disk full", tone: "bad" }],
  ["starting", { word: "Starting", tone: "quiet" }],
  ["draining", { word: "Draining", tone: "quiet" }],
  ["left", { word: "Left", tone: "quiet" }],
]);
