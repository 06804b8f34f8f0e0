import type { Config } from "../../core/config/config.ts";
import { KvError } from "../../core/errors.ts";
import type { AccessView, NodeView, ProcessView } from "../../ports/node-view.ts";
import type { ServedNode } from "../../ports/served-node.ts";
import type { ClusterUsers } from "../http/access/cluster-users.ts";
import { Console } from "../http/console/console.ts";
import { HttpApi } from "../http/http-api.ts";
import { connectionsWithin } from "../io/files/open-files.ts";
import { hasJoined, untilReconnected } from "../io/peer/link-cuts.ts";
import { processView } from "../io/process-view.ts";
import { systemClock } from "../io/system-clock.ts";
import type { SystemTelemetry } from "../io/telemetry.ts";
import { drain } from "../wiring/drain.ts";
import type { ProcessResources } from "./resources.ts";

export async function openApi(
  config: Config,
  { clusterUsers, node, view }: { clusterUsers: ClusterUsers; node: ServedNode; view: NodeView },
  resources: ProcessResources,
): Promise<HttpApi> {
  const { dev, member, telemetry, workers } = resources;
  if (clusterUsers.mark !== undefined && !clusterUsers.hasSecret)
    throw new KvError(
      "secret-required",
      "the cluster has users, but this node accepts peers without a secret",
    );
  resources.gate?.checkExposure();
  const clientConnectionsMax = connectionsWithin(config.clientConnectionsMax);
  if (clientConnectionsMax < config.clientConnectionsMax && member === undefined) {
    telemetry.log.warn(
      { clientConnectionsMax },
      "the open-file limit reduces the maximum number of client connections: raise `ulimit -n`",
    );
  }
  // The route that heals a network responds only when the nodes have reconnected.
  dev.watchNetwork(() => untilReconnected(dev, view));
  dev.reportJoined(() => hasJoined(view));
  return HttpApi.open(
    { ...config, address: config.listen, clientConnectionsMax },
    {
      ...resources,
      clusterUsers,
      console: config.console === "on" ? await Console.open(telemetry.log) : undefined,
      clock: node.clock,
      mirrors: node.mirrors,
      operations: node.operations,
      process: () => processOf(config, node, { telemetry, workers }),
      change: (change, timeoutMs) => node.change(change, timeoutMs),
      view,
    },
  );
}

/** Resolves when no request is in flight, or the drain has timed out. */
export async function drainRequests(
  { drainNoticeMs: noticeMs, drainTimeoutMs: timeoutMs }: Config,
  { api, node }: { readonly api: HttpApi; readonly node: ServedNode },
  telemetry: SystemTelemetry,
): Promise<void> {
  // The client side of the drain. Watches are long polls, which would otherwise keep it waiting.
  const edge = {
    drain: () => {
      node.endWatches();
      return api.drain();
    },
    abort: () => api.abort(),
  };
  const modules = { clock: systemClock, edge, operations: node };
  if (await drain({ noticeMs, timeoutMs }, modules)) return;
  const message = "drain timed out; stopping with requests still in flight";
  telemetry.log.info({ timeoutMs }, message);
}

export function accessOf(
  { mirrorTokens, tlsClients }: Config,
  { gate, users }: ProcessResources,
  { hasSecret, mark }: ClusterUsers,
): AccessView {
  const access: AccessView = {
    clients: tlsClients,
    users: users?.mark ?? mark,
    refusal: gate?.refusal(),
    ...(!hasSecret && { lacksSecret: true }),
    ...(mirrorTokens !== undefined && { hasMirrorTokens: true }),
  };
  if (mark === undefined) return access;
  if (users === undefined) return { ...access, source: "cluster" };
  return { ...access, source: users.mark === mark ? "same-file" : "other-file" };
}

export function processOf(
  { listen }: Config,
  node: ServedNode,
  { telemetry, workers }: Pick<ProcessResources, "telemetry" | "workers">,
): ProcessView {
  const memoryBytes = telemetry.usage().residentBytes;
  const processes = { memoryBytes, ...(workers && { workers: workers.pids }) };
  return processView(listen, node.memberStatus?.space, processes);
}
