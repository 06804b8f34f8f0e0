import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { startCluster } from "../../support/processes/cluster.ts";
import { launchEtcd } from "../../support/stores/etcd.ts";
import { launchRedis, launchSentinels, type RedisNode } from "../../support/stores/redis.ts";
import { Servers } from "../../support/stores/servers.ts";
import { NODES, type Site } from "./site.ts";

const REDIS_PORT = 6379;
const SENTINEL_PORT = 26_379;
/** The defaults, 30 s and 3 min, would need partitions of minutes. */
const SENTINEL_TIMERS_MS = { "down-after-milliseconds": 1_000, "failover-timeout": 2_000 };

export interface StoreCluster {
  /** In the order of `NODES`. */
  readonly endpoints: readonly string[];
  stop(): Promise<void>;
}

/** Starts three nodes, and resolves when they are ready. Their logs end up in the directory `logs`. */
export type StartCluster = (site: Site, logs: string) => Promise<StoreCluster>;

export const startQuorate: StartCluster = async (site, logs) => {
  const cluster = await startCluster({
    nodes: NODES.length,
    host: (node) => site.host(node),
    wrap: (node) => site.wrap(node),
  });
  return {
    endpoints: cluster.urls,
    async stop() {
      for (const node of NODES) {
        copyFileSync(join(cluster.folder, `${node}.log`), join(logs, `${node}.log`));
      }
      await cluster.stop();
    },
  };
};

/** Three members with default settings. */
export const startEtcd: StartCluster = (site, logs) =>
  Servers.launch({ logs }, async (servers) => {
    const members = NODES.map((name) => ({
      name,
      clientUrl: `http://${site.host(name)}:2379`,
      peerUrl: `http://${site.host(name)}:2380`,
      wrap: site.wrap(name),
    }));
    await launchEtcd(servers, members);
    return { endpoints: members.map(({ clientUrl }) => clientUrl) };
  });

/**
 * A primary on n1, two replicas, and a Sentinel beside each: "Example 2" of Sentinel's manual.
 * Replication has its default settings.
 */
export const startRedis: StartCluster = (site, logs) =>
  Servers.launch({ logs }, async (servers) => {
    const nodesOf = (role: string, port: number, settings: readonly string[]): RedisNode[] =>
      NODES.map((node) => ({
        name: `${node}-redis-${role}`,
        host: site.host(node),
        port,
        // Protected mode admits only loopback clients. Only this machine reaches the namespace.
        settings: ["protected-mode no", ...settings],
        wrap: site.wrap(node),
      }));
    await launchRedis(servers, nodesOf("server", REDIS_PORT, []));
    const sentinels = nodesOf("sentinel", SENTINEL_PORT, [
      `sentinel monitor mymaster ${site.host(NODES[0])} ${REDIS_PORT} 2`,
      ...Object.entries(SENTINEL_TIMERS_MS).map(([name, ms]) => `sentinel ${name} mymaster ${ms}`),
    ]);
    await launchSentinels(servers, sentinels);
    return { endpoints: sentinels.map(({ host, port }) => `redis://${host}:${port}`) };
  });
