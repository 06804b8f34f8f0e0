import { Resolver } from "node:dns/promises";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { needs, needsFeature } from "../../support/needs.ts";
import type { ClusterOptions } from "../../support/processes/cluster.ts";
import { run } from "../../support/processes/run.ts";
import { Servers } from "../../support/stores/servers.ts";
import type { Network } from "./network.ts";

const PROBE_TIMEOUT_MS = 200;

export interface Dns {
  /** Makes the nodes know each other by host name, and query only these servers. */
  readonly placement: Pick<ClusterOptions, "peerHostName" | "wrap">;
  stop(): Promise<void>;
}

export function needsDns(): boolean {
  return (
    ["dnsmasq", "unshare", "mount"].map(needs).every(Boolean) &&
    needsFeature("root and mount namespaces", () => {
      run(...withResolvConf("/etc/resolv.conf"), "true");
    })
  );
}

/** Serves the nodes' host names at both DNS addresses of the network. It forwards no query. */
export function startDns(network: Network, ids: readonly string[]): Promise<Dns> {
  const addresses = network.dnsServers;
  return Servers.launch({}, async (servers) => {
    servers.start("dnsmasq", [
      "dnsmasq",
      "--no-daemon",
      "--conf-file=/dev/null",
      "--no-resolv",
      "--no-hosts",
      "--local=/test/",
      "--bind-interfaces",
      ...addresses.map((address) => `--listen-address=${address}`),
      ...ids.map((id) => `--host-record=${peerHostName(id)},${network.host(id)}`),
    ]);
    const resolver = new Resolver({ timeout: PROBE_TIMEOUT_MS, tries: 1 });
    resolver.setServers(addresses);
    await servers.until("dnsmasq to serve its records", async () => {
      await Promise.all(ids.map((id) => resolver.resolve4(peerHostName(id))));
      return true;
    });
    const file = join(servers.directory("dnsmasq"), "resolv.conf");
    writeFileSync(file, addresses.map((address) => `nameserver ${address}\n`).join(""));
    const wrap = (id: string): readonly string[] => [...network.wrap(id), ...withResolvConf(file)];
    return { placement: { peerHostName, wrap } };
  });
}

function peerHostName(id: string): string {
  return `${id}.test`;
}

/** The command prefix that replaces /etc/resolv.conf for one program only. */
function withResolvConf(file: string): readonly [string, ...string[]] {
  return [
    "unshare",
    "--mount",
    "sh",
    "-c",
    'mount --bind "$0" /etc/resolv.conf && exec "$@"',
    file,
  ];
}
