import { freePorts } from "../../test/support/processes/free-ports.ts";
import { launchRedis } from "../../test/support/stores/redis.ts";
import { Servers } from "../../test/support/stores/servers.ts";
import type { Contender } from "./contender.ts";

const REPLICAS = 2;

/** A primary and two replicas, each with `appendfsync always`; the load goes to the primary. */
export async function startRedis(): Promise<Contender & { readonly port: number }> {
  const ports = await freePorts(1 + REPLICAS);
  const [primary = 0] = ports;
  const settings = ["appendonly yes", "appendfsync always", 'save ""'];
  const nodes = ports.map((port) => ({ name: `redis-${port}`, host: "127.0.0.1", port, settings }));
  return Servers.launch({}, async (servers) => {
    await launchRedis(servers, nodes);
    return { pids: servers.pids, port: primary };
  });
}
