import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import type { Servers } from "./servers.ts";

const PROBE_TIMEOUT_MS = 1_000;

export interface RedisNode {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** Lines of redis.conf. */
  readonly settings: readonly string[];
  /** A command prefix, such as one that enters a network namespace. */
  readonly wrap?: readonly string[];
}

/** Starts the first node as the primary and the others as its replicas, and resolves when all are online. */
export async function launchRedis(servers: Servers, nodes: readonly RedisNode[]): Promise<void> {
  const [primary, ...replicas] = nodes;
  if (primary === undefined) throw new Error("Redis needs at least one node");
  start(servers, "redis-server", primary);
  for (const replica of replicas) {
    const settings = [...replica.settings, `replicaof ${primary.host} ${primary.port}`];
    start(servers, "redis-server", { ...replica, settings });
  }
  await untilInfo(servers, primary, new RegExp(`(state=online.*){${replicas.length}}`, "s"));
  for (const replica of replicas) await untilInfo(servers, replica, /master_link_status:up/);
}

/** Starts one Sentinel per Redis node, and resolves when each has discovered the replicas and the other Sentinels. */
export async function launchSentinels(
  servers: Servers,
  nodes: readonly RedisNode[],
): Promise<void> {
  for (const node of nodes) start(servers, "redis-sentinel", node);
  const discovered = new RegExp(`status=ok,.*slaves=${nodes.length - 1},sentinels=${nodes.length}`);
  for (const node of nodes) await untilInfo(servers, node, discovered);
}

function start(servers: Servers, program: string, node: RedisNode): void {
  const { name, host, port, settings, wrap = [] } = node;
  const file = join(servers.directory(name), "redis.conf");
  writeFileSync(file, [`bind ${host}`, `port ${port}`, ...settings, ""].join("\n"));
  servers.start(name, [...wrap, program, file]);
}

function untilInfo(servers: Servers, node: RedisNode, pattern: RegExp): Promise<void> {
  const { name, host, port } = node;
  return servers.until(`the INFO of ${name} to match ${pattern}`, async () => {
    const redis = new Redis({ host, port, retryStrategy: null, commandTimeout: PROBE_TIMEOUT_MS });
    // The command rejects too.
    redis.on("error", () => undefined);
    try {
      return pattern.test(await redis.info());
    } finally {
      redis.disconnect();
    }
  });
}
