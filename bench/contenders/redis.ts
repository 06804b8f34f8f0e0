import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RespError } from "../load/resp-reader.ts";
import { openRespSession } from "../load/resp-session.ts";
import type { RespTarget } from "../load/template.ts";
import { Started } from "../started.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import type { Contender, Service } from "./contender.ts";
import { randomText } from "../load/values.ts";

const REPLICAS = 2;
const WAIT_MS = "2000";

/** A primary and two replicas, each with `appendfsync always`; the load goes to the primary. */
export async function startRedis(): Promise<Contender & { readonly port: number }> {
  const data = await mkdtemp(join(tmpdir(), "quorate-bench-redis-"));
  const servers: Started[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(servers.map((server) => server.stop()));
    await rm(data, { recursive: true, force: true });
  };
  try {
    const ports = await freePorts(1 + REPLICAS);
    const [primary = 0] = ports;
    for (const port of ports) {
      const folder = join(data, String(port));
      await mkdir(folder);
      servers.push(await Started.spawn("redis-server", serverArgs(port, primary, folder)));
    }
    await servers[0]?.ready(() => reachesAllReplicas(primary));
    return {
      name: "Redis",
      promise:
        "primary and 2 replicas, appendfsync always, WAIT for the replicas' receipt; reads ask the primary alone",
      pids: servers.map(({ pid }) => pid),
      folders: [data],
      ownStorage: true,
      port: primary,
      target: (service) => redisTarget(primary, service),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

function serverArgs(port: number, primary: number, folder: string): readonly string[] {
  const options = {
    port: String(port),
    bind: "127.0.0.1",
    dir: folder,
    daemonize: "no",
    appendonly: "yes",
    appendfsync: "always",
    save: "",
  };
  const own = Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
  return port === primary ? own : [...own, "--replicaof", "127.0.0.1", String(primary)];
}

export function redisTarget(port: number, { quorum, valueBytes }: Service): RespTarget {
  const replicas = { one: 0, quorum: 1, all: REPLICAS }[quorum];
  const wait = ["WAIT", String(replicas), WAIT_MS];
  return {
    kind: "resp",
    port,
    get: (key) => [["GET", key]],
    put: (key) => [["SET", key, randomText(valueBytes)], ...(replicas === 0 ? [] : [wait])],
    succeeded: (op, [first, acknowledged]) => {
      if (first instanceof RespError || first === null) return false;
      return op === "get" || replicas === 0 || Number(acknowledged) >= replicas;
    },
  };
}

async function reachesAllReplicas(port: number): Promise<boolean> {
  const target = redisTarget(port, { quorum: "all", valueBytes: 1 });
  const session = await openRespSession(target, 1);
  try {
    return (await session.send("put", "ready")) === undefined;
  } finally {
    await session.close();
  }
}
