import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import process from "node:process";
import { Agent, setGlobalDispatcher } from "undici";
import { Proxies } from "../../src/test-bench/links/proxies.ts";
import { CertificateAuthority } from "../../test/support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../../test/support/processes/cluster.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import { waitFor } from "../../test/support/processes/real-kv.ts";
import { HAPROXY, NGINX } from "../../test/support/proxy/proxy-programs.ts";
import { NODE_NAMES } from "../../test/support/proxy/proxy-tls.ts";
import { startProxy, type RunningProxy } from "../../test/support/proxy/proxy.ts";
import { createBucket, KV_FLAGS } from "../contenders/quorate.ts";
import { CpuQuotas } from "../scaling/cpu-quota.ts";
import type { Target } from "./callers.ts";
import type { Condition } from "./conditions.ts";

const IDS = ["n1", "n2", "n3"];

export interface Setup {
  /** What `node` runs as this build's `kv`. */
  readonly main: string;
  readonly cluster: Cluster;
  readonly caFile: string;
  /** The nodes, without the proxy. */
  readonly direct: Target;
  readonly target: Target;
  readonly quotas: CpuQuotas;
}

/** Starts what a condition needs. @param onStop takes the steps that end it, which must run in reverse order */
export async function setUp(
  { distanceMs, hasTls, hasWorker, proxy }: Condition,
  main: string,
  onStop: (stop: () => Promise<void> | void) => void,
): Promise<Setup> {
  const quotas = new CpuQuotas();
  onStop(() => quotas.remove());
  const folder = await mkdtemp(folderPrefix("test"));
  onStop(() => rm(folder, { recursive: true, force: true }));
  const authority = CertificateAuthority.create(folder, "authority");
  const { cert, key } = authority.issue(NODE_NAMES, "node");
  const ca = readFileSync(authority.ca, "utf8");
  setGlobalDispatcher(new Agent({ connect: { ca } }));
  const links = distanceMs === undefined ? undefined : await distantLinks(distanceMs);
  onStop(() => links?.[Symbol.asyncDispose]());
  const cluster = await startCluster({
    nodes: IDS.length,
    main: () => main,
    execArgv: KV_FLAGS,
    nodeOptions: hasWorker ? { workers: "1" } : {},
    nodeEnv: () => (hasTls ? { KV_TLS_CA: authority.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key } : {}),
    ...links?.placement,
  });
  onStop(() => cluster.stop());
  const { urls } = cluster;
  await createBucket(urls[0] ?? "", "strong", { mode: "strong" });
  if (hasWorker) await Promise.all(urls.map(awaitWorker));
  const setup = { main, cluster, caFile: authority.ca, direct: { urls, ca }, quotas };
  if (proxy === undefined) return { ...setup, target: setup.direct };
  const running = await startOwnProxy(proxy, setup);
  onStop(() => running.stop());
  await running.waitForNodes();
  return { ...setup, target: { urls: [running.url], ca: undefined } };
}

async function distantLinks(distanceMs: number): Promise<Proxies> {
  const links = await Proxies.start(IDS);
  for (const from of IDS) {
    for (const to of IDS.filter((id) => id !== from)) links.delay({ from, to }, distanceMs / 2);
  }
  return links;
}

async function awaitWorker(url: string): Promise<void> {
  await waitFor(`a worker at ${url}`, async () => {
    const response = await fetch(`${url}/metrics`, { headers: { connection: "close" } });
    return /^kv_workers\S* 1$/m.test(await response.text()) || undefined;
  });
}

/** With the configuration that the build itself generates. */
function startOwnProxy(
  name: "nginx" | "haproxy",
  { caFile, direct: { urls }, main }: Omit<Setup, "target">,
): Promise<RunningProxy> {
  const tls = urls[0]?.startsWith("https:") === true ? ["--upstream-ca", caFile] : [];
  const generate = ({ listen }: { readonly listen: string }): string =>
    execFileSync(
      process.execPath,
      [main, "proxy-config", name, "-e", urls.join(","), "--listen", listen, ...tls],
      { encoding: "utf8", stdio: "pipe" },
    );
  const upstreams = urls.map((url) => new URL(url).host);
  return startProxy({ ...(name === "nginx" ? NGINX : HAPROXY), generate }, { upstreams });
}
