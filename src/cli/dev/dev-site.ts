import { KvError } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import type { ProxyName } from "../proxy/settings.ts";
import type { Shell } from "../shell.ts";
import { busyAddresses } from "./busy-addresses.ts";
import { DevCluster } from "./dev-cluster.ts";
import { DevDirectory, type DevIdentity } from "./dev-directory.ts";
import { HOST, PEER_PORT_OFFSET, planNodes, writeConfigs, type DevNode } from "./dev-node.ts";
import { DevProxy } from "./dev-proxy.ts";
import { DevLock } from "./lock.ts";
import { addressesOf, refuseOccupied } from "./occupied.ts";
import { planProxy, PROXY_PORT_OFFSET } from "./proxy-plan.ts";

export const PORT_MAX = 65_535;
/** The second site's ports follow the first site's client and peer ranges. */
export const SITE_PORT_OFFSET = 2 * PEER_PORT_OFFSET;
/** For `--port 0`. They are below the ephemeral ports, which an outgoing connection may take while a node is down. */
const FREE_PORTS = { first: 10_000, perSite: 11_000, attemptsMax: 100 };

export interface SiteOptions {
  /** undefined if there is only one site. */
  readonly name?: string;
  readonly nodes?: number;
  readonly coordinators: number;
  readonly workers?: string;
  /** 0: any free ports. */
  readonly port: number;
  readonly data: string;
  readonly proxy?: ProxyName;
  readonly proxyPort?: number;
  readonly verbose?: boolean;
}

/** A cluster whose directory is locked. The sites share nothing, so a plain `kv dev` can run either one. */
export interface DevSite {
  readonly options: SiteOptions;
  readonly directory: DevDirectory;
  readonly identity: DevIdentity;
  readonly cluster: DevCluster;
  /** Start it once the nodes are ready, or it would mark them as down. */
  readonly proxy: DevProxy | undefined;
  /** Stops the proxy and the nodes, and releases the directory. @returns the ids of the nodes that had to be killed */
  close(): Promise<readonly string[]>;
}

/** Starts the nodes, without waiting until they are ready. */
export async function startSite(
  options: SiteOptions,
  output: Output,
  { env, mainFile, signal }: Shell,
): Promise<DevSite> {
  const { coordinators, name, verbose = false, workers } = options;
  const directory = new DevDirectory(options.data);
  await directory.create();
  const nodes = await directory.nodeCount(options.nodes);
  const plan = (port: number): readonly DevNode[] =>
    planNodes(directory, { coordinators, nodes, port, workers });
  const port = options.port === 0 ? await freePort(name, plan) : options.port;
  if (port + PEER_PORT_OFFSET + nodes - 1 > PORT_MAX) {
    const what = name === undefined ? `${port} is too high` : `is too high for site ${name}`;
    throw new CliError(EXIT.usage, `--port ${what}: the peer ports would exceed ${PORT_MAX}`);
  }
  const proxyPort = options.proxyPort ?? port + PROXY_PORT_OFFSET;
  if (options.proxy !== undefined && proxyPort > PORT_MAX) {
    throw new CliError(
      EXIT.usage,
      `the proxy's port would be ${proxyPort}: give a lower --proxy-port`,
    );
  }
  const planned = plan(port);
  const lock = await DevLock.acquire(directory.lockFile, planned.map(({ url }) => url).join(", "));
  try {
    await refuseOccupied(planned, { output, signal });
    const proxyOptions = { port: proxyPort, directory: directory.path, verbose };
    const proxy =
      options.proxy &&
      new DevProxy(await planProxy({ name: options.proxy, ...proxyOptions }, planned, env));
    const identity = await directory.identity(nodes);
    await writeConfigs(planned, directory, identity);
    const cluster = DevCluster.start(planned, { mainFile, verbose });
    const stop: DevSite["close"] = async () => {
      try {
        await proxy?.stop();
        return await cluster.stop();
      } finally {
        await lock.release();
      }
    };
    // Only once: by a second call, another `kv dev` may hold the lock.
    let closed: Promise<readonly string[]> | undefined;
    const close: DevSite["close"] = () => (closed ??= stop());
    return { options: { ...options, port }, directory, identity, cluster, proxy, close };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Chooses at random, so that clusters that start at the same time are unlikely to choose the same ports. */
async function freePort(
  site: string | undefined,
  plan: (port: number) => readonly DevNode[],
): Promise<number> {
  const { first, perSite, attemptsMax } = FREE_PORTS;
  // Site a does not listen yet when site b chooses.
  const lowest = site === "b" ? first + perSite : first;
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const port = lowest + Math.floor(Math.random() * (perSite - PROXY_PORT_OFFSET));
    const addresses = [...addressesOf(plan(port)), { host: HOST, port: port + PROXY_PORT_OFFSET }];
    if ((await busyAddresses(addresses)).length === 0) return port;
  }
  throw new KvError(
    "address-in-use",
    `found no free ports in ${attemptsMax} attempts; give --port`,
  );
}
