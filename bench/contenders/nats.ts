import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";
import { Started } from "../started.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import type { Contender } from "./contender.ts";

const SERVERS = 3;
export const BUCKET = "bench";
/** The servers must elect a leader before they can create streams. */
const TRIES_MAX = 100;
const PAUSE_MS = 200;

/** Three servers of NATS with JetStream, and a key-value bucket on all; the load goes to its leader, the best case. */
export async function startNats(): Promise<Contender & { readonly port: number }> {
  const data = await mkdtemp(join(tmpdir(), "quorate-bench-nats-"));
  const ports = await freePorts(2 * SERVERS);
  const [clients, routes] = [ports.slice(0, SERVERS), ports.slice(SERVERS)];
  const servers: Started[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(servers.map((server) => server.stop()));
    await rm(data, { recursive: true, force: true });
  };
  try {
    for (const [index, port] of clients.entries()) {
      const args = serverArgs(index, { port, routes, data });
      servers.push(await Started.spawn("nats-server", args));
    }
    const port = await createBucket(clients);
    return { pids: servers.map(({ pid }) => pid), port, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

function serverArgs(
  index: number,
  {
    port,
    routes,
    data,
  }: { readonly port: number; readonly routes: readonly number[]; readonly data: string },
): readonly string[] {
  const options = {
    name: `s${index}`,
    addr: "127.0.0.1",
    port: String(port),
    store_dir: join(data, `s${index}`),
    cluster_name: "bench",
    cluster: `nats://127.0.0.1:${routes[index]}`,
    routes: routes.map((route) => `nats://127.0.0.1:${route}`).join(","),
  };
  return [
    "--jetstream",
    ...Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]),
  ];
}

/** @returns the port of the server that leads the bucket. */
async function createBucket(clients: readonly number[]): Promise<number> {
  let problem: unknown;
  for (let tries = 0; tries < TRIES_MAX; tries += 1) {
    await sleep(PAUSE_MS);
    try {
      const leader = await tryCreateBucket(clients[0] ?? 0);
      const port = clients[Number(/^s(\d)$/.exec(leader ?? "")?.[1])];
      if (port !== undefined) return port;
      problem = "it has no leader";
    } catch (error) {
      problem = error;
    }
  }
  throw new Error(`NATS made no bucket: ${String(problem)}`);
}

/** Does what `nats kv add bench --replicas 3` does. @returns the name of the leader */
async function tryCreateBucket(port: number): Promise<string | undefined> {
  const connection = await connect({ servers: `127.0.0.1:${port}` });
  try {
    const bucket = await new Kvm(connection).create(BUCKET, {
      replicas: SERVERS,
      allow_direct: true,
    });
    return (await bucket.status()).streamInfo.cluster?.leader;
  } finally {
    await connection.close();
  }
}
