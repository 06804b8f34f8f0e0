import process from "node:process";
import type { ClusterSecret } from "../../core/access/cluster-secret.ts";
import type { Config } from "../../core/config/config.ts";
import { Backlog } from "../../core/limits/backlog.ts";
import { VERSION } from "../../core/releases/build.ts";
import type { DevNodes } from "../../ports/dev-nodes.ts";
import type { AccessGate } from "../http/access/access-gate.ts";
import { KnownUsers } from "../http/access/known-users.ts";
import type { HttpApi } from "../http/http-api.ts";
import type { MemberChannel } from "../http/workers/member-channel.ts";
import type { WorkerPool } from "../http/workers/worker-pool.ts";
import { Certificates } from "../io/certificates.ts";
import { Diagnostics } from "../io/debug/diagnostics.ts";
import { openSecret } from "../io/files/open-secret.ts";
import { AppliedFiles, type WatchedFilesModules } from "../io/files/watched-files.ts";
import { HttpMirrorLink } from "../io/mirror/http-mirror-link.ts";
import { limitBufferPool, warnOfUntestedRuntime } from "../io/runtime.ts";
import { warnOfSettings } from "../io/settings-warnings.ts";
import { suspendAwareClock } from "../io/suspend-aware-clock.ts";
import { systemClock } from "../io/system-clock.ts";
import { systemTelemetry, type SystemTelemetry } from "../io/telemetry.ts";
import { openTracer } from "../io/tracing/open-tracer.ts";
import type { OtelTracer } from "../io/tracing/otel-tracer.ts";
import { TrafficLog } from "../io/traffic/traffic-log.ts";

/** What a process has before its node opens: the secret, the telemetry and the watched files. */
export interface ProcessResources extends Pick<Config, "proxiedCertificates"> {
  readonly secret: ClusterSecret;
  readonly telemetry: SystemTelemetry & { readonly tracer: OtelTracer | undefined };
  /** The contents of the watched files (such as certificates and users) that are in use. Workers get them too. */
  readonly appliedFiles: AppliedFiles;
  readonly backlog: Backlog;
  readonly traffic: TrafficLog;
  readonly diagnostics: Diagnostics;
  /** undefined if the node does not use TLS. */
  readonly certificates: Certificates | undefined;
  readonly users: KnownUsers | undefined;
  /** The HTTP client for other clusters, with which buckets are mirrored. */
  readonly mirrorLink: HttpMirrorLink;
  readonly dev: DevNodes;
  /** A worker has none: it runs only while its member's is open. */
  readonly gate?: AccessGate;
  /** Set on a member that has workers. */
  readonly workers?: WorkerPool | undefined;
  /** Set in a worker: how it relays to its member the requests that it cannot serve itself. */
  readonly member?: Parameters<typeof HttpApi.open>[1]["member"];
}

/** @param channel set in a worker */
export async function openResources(
  config: Config,
  channel?: MemberChannel,
): Promise<Omit<ProcessResources, "dev">> {
  limitBufferPool();
  const secret = await openSecret(config);
  const diagnostics = new Diagnostics(config);
  const untraced = systemTelemetry({
    onLine: (line) => diagnostics.events.add(line),
    level: config.logLevel,
    base: {
      service: "quorate",
      version: VERSION,
      cluster: config.clusterId,
      node: config.id,
      ...(channel && { worker: channel.start.id }),
    },
    destination: channel && { write: (line) => channel.log(line) },
  });
  const telemetry = { ...untraced, tracer: await openTracer(config, untraced) };
  const appliedFiles = new AppliedFiles(channel?.start.files);
  const watching = { appliedFiles, clock: systemClock, telemetry, secret };
  const certificates = await certificatesOf(config, watching);
  if (channel === undefined) {
    warnOfSettings(config, secret, telemetry.log);
    warnOfUntestedRuntime(process.versions.node, telemetry);
  }
  const { proxiedCertificates } = config;
  const users =
    config.users === undefined
      ? undefined
      : await KnownUsers.open(config.users, { ...watching, proxiedCertificates });
  const mirrorLink = await HttpMirrorLink.open(config, {
    ...watching,
    certificates,
    env: process.env,
  });
  const traffic = new TrafficLog({
    clock: suspendAwareClock(systemClock),
    requests: telemetry.requests,
    telemetry,
  });
  return {
    appliedFiles,
    backlog: new Backlog(channel && ((cause) => void channel.send({ kind: "backlog", cause }))),
    diagnostics,
    secret,
    telemetry,
    traffic,
    certificates,
    proxiedCertificates,
    users,
    mirrorLink,
  };
}

/** @returns undefined if the node does not use TLS. */
async function certificatesOf(
  { id, peers, tlsCert, tlsKey, tlsCa, mirrorClientCa }: Config,
  modules: WatchedFilesModules,
): Promise<Certificates | undefined> {
  if (tlsCert === undefined || tlsKey === undefined) return undefined;
  const host = peers.find((peer) => peer.id === id)?.address.host;
  const asPeer = peers.some((peer) => peer.id !== id) ? { host } : undefined;
  return Certificates.open({ asPeer, tlsCert, tlsKey, tlsCa, mirrorClientCa }, modules);
}
