import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { startCluster } from "../../support/processes/cluster.ts";
import { Servers } from "./servers.ts";
import { NODES } from "./site.ts";
import type { Site } from "./site.ts";

const PROBE_TIMEOUT_MS = 1_000;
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
  withServers(logs, async (servers) => {
    const client = (node: string): string => `http://${site.host(node)}:2379`;
    const peer = (node: string): string => `http://${site.host(node)}:2380`;
    for (const node of NODES) {
      servers.start(node, [
        ...site.wrap(node),
        "etcd",
        `--name=${node}`,
        `--listen-client-urls=${client(node)}`,
        `--advertise-client-urls=${client(node)}`,
        `--listen-peer-urls=${peer(node)}`,
        `--initial-advertise-peer-urls=${peer(node)}`,
        `--initial-cluster=${NODES.map((member) => `${member}=${peer(member)}`).join(",")}`,
      ]);
    }
    for (const node of NODES) {
      await servers.until(`etcd on ${node} to be healthy`, async () => {
        const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
        const response = await fetch(`${client(node)}/health`, { signal });
        await response.arrayBuffer();
        return response.ok;
      });
    }
    return NODES.map(client);
  });

/**
 * A primary on n1, two replicas, and a Sentinel beside each: "Example 2" of Sentinel's manual.
 * Replication has its default settings.
 */
export const startRedis: StartCluster = (site, logs) =>
  withServers(logs, async (servers) => {
    const primary = `${site.host(NODES[0])} ${REDIS_PORT}`;
    const start = (node: string, program: string, settings: readonly string[]): void => {
      const name = `${node}-${program}`;
      const file = join(servers.directory(name), "redis.conf");
      // Protected mode admits only loopback clients. Only this machine reaches the namespace.
      const lines = [`bind ${site.host(node)}`, "protected-mode no", ...settings];
      writeFileSync(file, `${lines.join("\n")}\n`);
      servers.start(name, [...site.wrap(node), program, file]);
    };
    const untilAll = async (what: string, port: number, pattern: RegExp): Promise<void> => {
      for (const node of NODES) {
        await servers.until(`${what} on ${node}`, async () =>
          pattern.test(await redisInfo(site.host(node), port)),
        );
      }
    };
    for (const node of NODES) {
      start(node, "redis-server", node === NODES[0] ? [] : [`replicaof ${primary}`]);
    }
    await untilAll("replication", REDIS_PORT, /slave1:.*state=online|master_link_status:up/);
    const timers = Object.entries(SENTINEL_TIMERS_MS).map(
      ([name, ms]) => `sentinel ${name} mymaster ${ms}`,
    );
    for (const node of NODES) {
      start(node, "redis-sentinel", [`sentinel monitor mymaster ${primary} 2`, ...timers]);
    }
    await untilAll("Sentinel's discovery", SENTINEL_PORT, /status=ok,.*slaves=2,sentinels=3/);
    return NODES.map((node) => `redis://${site.host(node)}:${SENTINEL_PORT}`);
  });

async function withServers(
  logs: string,
  start: (servers: Servers) => Promise<readonly string[]>,
): Promise<StoreCluster> {
  const servers = new Servers(logs);
  try {
    return { endpoints: await start(servers), stop: () => servers.stop() };
  } catch (error) {
    await servers.stop();
    throw error;
  }
}

async function redisInfo(host: string, port: number): Promise<string> {
  const redis = new Redis({ host, port, retryStrategy: null, commandTimeout: PROBE_TIMEOUT_MS });
  // The command rejects too.
  redis.on("error", () => undefined);
  try {
    return await redis.info();
  } finally {
    redis.disconnect();
  }
}
