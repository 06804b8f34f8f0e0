import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { NatsConnection } from "../load/nats-session.ts";
import type { NatsTarget } from "../load/template.ts";
import { Started } from "../started.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import type { Contender, Refusal, Service } from "./contender.ts";
import { randomText } from "../load/values.ts";

const SERVERS = 3;
export const BUCKET = "bench";
const STREAM = `KV_${BUCKET}`;
/** What `nats kv add bench --replicas 3` asks for. */
const STREAM_CONFIG = {
  name: STREAM,
  subjects: [`$KV.${BUCKET}.>`],
  retention: "limits",
  storage: "file",
  discard: "new",
  num_replicas: SERVERS,
  max_msgs_per_subject: 1,
  allow_rollup_hdrs: true,
  deny_delete: true,
  allow_direct: true,
};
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
    return {
      name: "NATS KV",
      promise:
        "3 replicas, a majority has received a write but has not fsynced it; reads from any one of them, which may be behind",
      pids: servers.map(({ pid }) => pid),
      folders: [data],
      ownStorage: true,
      port,
      target: (service) => natsTarget(port, service),
      stop,
    };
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

export function natsTarget(port: number, { quorum, valueBytes }: Service): NatsTarget | Refusal {
  if (quorum !== "quorum") return { why: `NATS acknowledges by majority: it has no '${quorum}'` };
  const subjectOf = (key: string): string => `$KV.${BUCKET}.${key}`;
  return {
    kind: "nats",
    port,
    get: (key) => ({ subject: `$JS.API.DIRECT.GET.${STREAM}.${subjectOf(key)}`, payload: "" }),
    put: (key) => ({ subject: subjectOf(key), payload: randomText(valueBytes) }),
    succeeded: (op, { payload: answer }) =>
      op === "get" ? answer.byteLength > valueBytes : answer.includes('"seq":'),
  };
}

interface StreamAnswer {
  readonly error?: { readonly description: string };
  readonly cluster?: { readonly leader?: string };
}

/** @returns the port of the server that leads the bucket. */
async function createBucket(clients: readonly number[]): Promise<number> {
  let problem: unknown;
  for (let tries = 0; tries < TRIES_MAX; tries += 1) {
    await sleep(PAUSE_MS);
    try {
      const made = await askOnce(clients[0] ?? 0, `$JS.API.STREAM.CREATE.${STREAM}`);
      const leader = Number(/^s(\d)$/.exec(made.cluster?.leader ?? "")?.[1]);
      const port = clients[leader];
      if (port !== undefined) return port;
      problem = made.error?.description;
    } catch (error) {
      problem = error;
    }
  }
  throw new Error(`NATS made no bucket: ${String(problem)}`);
}

async function askOnce(port: number, subject: string): Promise<StreamAnswer> {
  const connection = await NatsConnection.open(port);
  try {
    const late = sleep(PAUSE_MS * 10).then(() => undefined);
    const answer = await Promise.race([
      connection.ask(subject, JSON.stringify(STREAM_CONFIG)),
      late,
    ]);
    if (answer === undefined || answer.kind !== "MSG") throw new Error("no answer");
    return JSON.parse(answer.payload.toString()) as StreamAnswer;
  } finally {
    connection.end();
  }
}
