import type { ClusterStatus } from "../../client/client.ts";
import { isNodeId } from "../../core/ids.ts";
import { VERSION } from "../../core/releases/build.ts";
import type { DebugState } from "../../ports/debug.ts";
import { causeOf } from "../status/examine.ts";
import { jobReportOf } from "./jobs.ts";
import { queryBytes, queryJson, type Target } from "./query.ts";

type Files = ReadonlyMap<string, Uint8Array | string>;

export interface BundleEntry {
  /** null: the endpoint did not say which node it is. */
  readonly node: string | null;
  /** null: other nodes know this one, but no endpoint responded as it. */
  readonly endpoint: string | null;
  readonly collected: "all" | "part" | "nothing";
  /** Why something is missing. */
  readonly problems: readonly string[];
}

interface Collected {
  readonly entry: BundleEntry;
  readonly files: Files;
  readonly status?: ClusterStatus;
  readonly errors: readonly unknown[];
}

export interface Bundle {
  readonly entries: readonly BundleEntry[];
  readonly files: Files;
}

/**
 * Queries all endpoints concurrently. It needs no quorum, and whatever is missing is named in `manifest.json`.
 *
 * @throws the first endpoint's error if none responds
 */
export async function collectBundle(targets: readonly Target[]): Promise<Bundle> {
  const all = await Promise.all(targets.map(collectNode));
  for (const { signal } of targets) signal?.throwIfAborted();
  const statuses = all.flatMap(({ status }) => status ?? []);
  if (statuses.length === 0) throw all[0]?.errors[0];
  const entries = [...all.map(({ entry }) => entry), ...uncollected(statuses)];
  const files = new Map<string, Uint8Array | string>();
  const folders: string[] = [];
  for (const { entry, files: own } of all) {
    if (entry.node === null) continue;
    // The name comes from the network and becomes a path. Nodes of different clusters may share it.
    const name = isNodeId(entry.node) && !entry.node.startsWith(".") ? entry.node : "node";
    const earlier = folders.filter((folder) => folder === name).length;
    folders.push(name);
    const folder = earlier === 0 ? name : `${name}~${earlier + 1}`;
    for (const [file, content] of own) files.set(`${folder}/${file}`, content);
  }
  const manifest = { createdAt: new Date().toISOString(), kvVersion: VERSION, nodes: entries };
  return { entries, files: new Map([["manifest.json", jsonText(manifest)], ...files]) };
}

async function collectNode(target: Target): Promise<Collected> {
  const { client, endpoint, ...options } = target;
  const errors: unknown[] = [];
  const failed = (error: unknown): undefined => void errors.push(error);
  const [status, metrics, state] = await Promise.all([
    queryJson<ClusterStatus>(target, "/v1/cluster", "members").catch(failed),
    queryBytes(target, "/metrics").catch(failed),
    queryJson<DebugState>(target, "/v1/debug/state", "events").catch(failed),
  ]);
  const files = new Map<string, Uint8Array | string>();
  if (status !== undefined) {
    const readiness = await client.admin.ready(endpoint, options).catch(failed);
    files.set("status.json", jsonText({ readiness, ...status }));
  }
  if (metrics !== undefined) files.set("metrics.txt", metrics);
  if (state !== undefined) {
    files.set("options.json", jsonText(state.options));
    files.set("runtime.json", jsonText(state.runtime));
    files.set("jobs.json", jsonText(jobReportOf(state)));
    files.set("events.jsonl", state.events.map((event) => `${JSON.stringify(event)}\n`).join(""));
  }
  const node = status?.node ?? state?.node ?? null;
  const problems = [...new Set(errors.map((error) => causeOf(error, endpoint)))];
  const collected = node === null ? "nothing" : errors.length > 0 ? "part" : "all";
  const entry = { node, endpoint, collected, problems } as const;
  return { entry, files, errors, ...(status !== undefined && { status }) };
}

/** The members and coordinator-only nodes that the responding nodes know, but that did not respond themselves. */
function uncollected(statuses: readonly ClusterStatus[]): readonly BundleEntry[] {
  const members = statuses.flatMap((status) => status.members);
  const coordinators = statuses.flatMap((status) => status.coordinators);
  const known = new Set([...members.map(({ id }) => id), ...coordinators]);
  for (const { node } of statuses) known.delete(node);
  return [...known].map((node) => {
    const views = members.filter(({ id }) => id === node);
    const isDown = views.length > 0 && views.every(({ state }) => state === "unreachable");
    const problem = isDown
      ? `unreachable from the other nodes: ${views[0]?.reason ?? "no connection"}`
      : "no endpoint responded as this node: include its client port in -e";
    return { node, endpoint: null, collected: "nothing", problems: [problem] };
  });
}

function jsonText(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`;
}
