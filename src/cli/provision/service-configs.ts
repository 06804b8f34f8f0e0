// nginx.conf and prometheus.yml. Both programs resolve the relative paths in them against the file's own directory.
import { createHash } from "node:crypto";
import { addressText } from "../../core/address.ts";
import type { Output } from "../output/output.ts";
import { timeoutsOf, UPSTREAM_NAME_DEFAULT } from "../proxy/flags.ts";
import { nginxConfig } from "../proxy/nginx.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import type { Inventory } from "./inventory.ts";

/** @returns the paths of the files that have changed */
export async function writeServiceConfigs(
  directory: ClusterDirectory,
  inventory: Inventory,
  output: Output,
): Promise<readonly string[]> {
  const changed: string[] = [];
  const texts = {
    [FILES.nginx]: nginxText(inventory),
    [FILES.prometheus]: prometheusText(inventory),
  };
  for (const [name, text] of Object.entries(texts)) {
    const old = await directory.readOptional(name);
    if (old?.includes(checksumLine(text)) === true) continue;
    const isEdited = old !== undefined && !old.startsWith(checksumLine(old.replace(/.*\n/, "")));
    await directory.write(isEdited ? `${name}.new` : name, checksumLine(text) + text);
    const path = directory.pathOf(name);
    if (isEdited)
      await output.warn(`kept ${path}, which you have edited; merge ${path}.new into it`);
    else changed.push(path);
  }
  return changed;
}

function checksumLine(text: string): string {
  const checksum = createHash("sha256").update(text).digest("hex").slice(0, 16);
  return `# kv init updates this file until you edit it (checksum ${checksum}).\n`;
}

function nginxText({ name, nodes, proxy }: Inventory): string {
  const isIpv6 = proxy.hosts.some((host) => host.includes(":"));
  return nginxConfig({
    command: `kv init ${name} --update`,
    nodes: nodes.map(({ host, port, zone }) => ({ address: { host, port }, zone })),
    listen: isIpv6 ? `[::]:${proxy.port} ipv6only=off` : String(proxy.port),
    ...timeoutsOf({}),
    certificate: { cert: FILES.nginxCert, key: FILES.nginxKey },
    upstreamTls: { ca: FILES.ca, name: UPSTREAM_NAME_DEFAULT },
  });
}

function prometheusText({ nodes }: Inventory): string {
  return `global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules/*.yml # copy them from deploy/prometheus/rules

scrape_configs:
  - job_name: quorate
    scheme: https
    tls_config:
      ca_file: ${FILES.ca}
    authorization:
      credentials_file: ${FILES.prometheusToken}
    static_configs:
      - targets: ${JSON.stringify(nodes.map(addressText))}
`;
}
