import type { Servers } from "./servers.ts";

const PROBE_TIMEOUT_MS = 1_000;

export interface EtcdMember {
  readonly name: string;
  readonly clientUrl: string;
  /** Serves HTTP, which leaves only gRPC on `clientUrl`. */
  readonly httpUrl?: string;
  readonly peerUrl: string;
  /** A command prefix, such as one that enters a network namespace. */
  readonly wrap?: readonly string[];
}

/** Starts an etcd cluster, and resolves when every member is healthy. */
export async function launchEtcd(
  servers: Servers,
  members: readonly EtcdMember[],
  flags: readonly string[] = [],
): Promise<void> {
  const cluster = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  for (const { name, clientUrl, httpUrl, peerUrl, wrap = [] } of members) {
    servers.start(name, [
      ...wrap,
      "etcd",
      `--name=${name}`,
      `--data-dir=${servers.directory(name)}`,
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${cluster}`,
      ...(httpUrl === undefined ? [] : [`--listen-client-http-urls=${httpUrl}`]),
      ...flags,
    ]);
  }
  for (const { name, clientUrl, httpUrl = clientUrl } of members) {
    await servers.until(`etcd on ${name} to be healthy`, async () => {
      const response = await fetch(`${httpUrl}/health`, {
        headers: { connection: "close" },
        signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
      });
      await response.arrayBuffer();
      return response.ok;
    });
  }
}
