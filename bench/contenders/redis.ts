import { RespError } from "../load/resp-reader.ts";
import { openRespSession } from "../load/resp-session.ts";
import type { RespTarget } from "../load/template.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { launchRedis } from "../../test/support/stores/redis.ts";
import { Servers } from "../../test/support/stores/servers.ts";
import type { Contender, Service } from "./contender.ts";
import { randomText } from "../load/values.ts";

const REPLICAS = 2;
const WAIT_MS = "2000";

/** A primary and two replicas, each with `appendfsync always`; the load goes to the primary. */
export async function startRedis(): Promise<Contender & { readonly port: number }> {
  const ports = await freePorts(1 + REPLICAS);
  const [primary = 0] = ports;
  const settings = ["appendonly yes", "appendfsync always", 'save ""'];
  const nodes = ports.map((port) => ({ name: `redis-${port}`, host: "127.0.0.1", port, settings }));
  return Servers.launch({}, async (servers) => {
    await launchRedis(servers, nodes);
    await servers.until("a write to reach all replicas", () => reachesAllReplicas(primary));
    return {
      name: "Redis",
      promise:
        "primary and 2 replicas, appendfsync always, WAIT for the replicas' receipt; reads ask the primary alone",
      pids: servers.pids,
      folders: nodes.map(({ name }) => servers.directory(name)),
      ownStorage: true,
      port: primary,
      target: (service: Service) => redisTarget(primary, service),
    };
  });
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
