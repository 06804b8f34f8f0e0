import { quorateTarget } from "../../contenders/quorate.ts";
import { keySetOf } from "../../load/keys.ts";
import type { Load, LoadResult } from "../../load/load.ts";
import { fill } from "../../load/loops.ts";
import { driveWithBatches, driveWithWrk, hasWrk } from "../../load/wrk.ts";
import type { Absence } from "../lineup.ts";
import type { ClientsOptions } from "../options.ts";
import { batchBodies } from "./batches.ts";
import { ClientProcess } from "./client-process.ts";
import {
  BATCH_KEYS,
  BATCHES,
  ETCD,
  ETCD_TLS,
  KV_CLIENT,
  KV_CLIENT_ASYNC,
  KV_CLIENT_BEFORE,
  KV_CLIENT_STRONG,
  KV_CLIENT_TLS,
  SINGLE,
  type Part,
} from "./parts.ts";
import { Servers, type CloseWith, type Served } from "./servers.ts";
import { VALUE_BYTES } from "./store.ts";

/** A load generator and the servers that it drives, with all keys stored. */
export interface Driven {
  readonly name: string;
  readonly setup: string;
  /** The servers' processes. */
  readonly pids: readonly number[];
  drive(load: Omit<Load, "target" | "keySet">): Promise<LoadResult>;
}

interface Candidate {
  readonly name: string;
  readonly setup: string;
  readonly start: () => Promise<Served | string>;
}

const KEY_SET = keySetOf(VALUE_BYTES);
/** wrk writes one value to all keys, so it must not touch those whose values the clients verify. */
const WRK_KEY_SET = { ...KEY_SET, prefix: "wrk-key-" };
/** wrk does not count what is in flight when a round ends, so more would understate the rate of short rounds. */
const BATCH_CONNECTIONS = 16;

/** Starts and fills the contenders that `--only` and the parts select. */
export async function startClients(
  { only, before }: ClientsOptions,
  parts: readonly Part[],
  closeWith: CloseWith,
): Promise<{ readonly contenders: readonly Driven[]; readonly absent: readonly Absence[] }> {
  const servers = new Servers(closeWith);
  const candidates = candidatesOf(servers, before);
  const names = candidates.map(({ name }) => name);
  const unknown = only.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`--only '${unknown}' is none of: ${names.join("; ")}`);
  const isInParts = (name: string): boolean => parts.some(({ includes }) => includes(name));
  const contenders: Driven[] = [];
  const absent: Absence[] = [];
  for (const { name, setup, start } of candidates) {
    if (!isInParts(name) || (only.length > 0 && !only.includes(name))) continue;
    console.error(`start and fill: ${name}`);
    const served = await start();
    if (typeof served === "string") {
      absent.push({ name, why: served });
      continue;
    }
    const client = new ClientProcess(name, served.connection);
    closeWith(() => Promise.resolve(client.stop()));
    await client.fill(KEY_SET);
    contenders.push({
      name,
      setup,
      pids: served.pids,
      drive: (load) => client.drive({ ...load, keySet: KEY_SET }),
    });
  }
  if (isInParts(BATCHES)) {
    if (hasWrk()) contenders.push(...(await wrkContenders(servers)));
    else absent.push({ name: BATCHES, why: "'wrk' is not on PATH (Debian: apt-get install wrk)" });
  }
  return { contenders, absent };
}

function candidatesOf(servers: Servers, before: string | undefined): readonly Candidate[] {
  const former = (commit: string): Candidate => ({
    name: KV_CLIENT_BEFORE,
    setup: `the client and the nodes of commit ${commit}`,
    start: () => servers.quorateAt(commit),
  });
  return [
    {
      name: KV_CLIENT,
      setup: "3 nodes; writes are fsynced on 2, reads ask 2",
      start: () => servers.quorate(),
    },
    {
      name: KV_CLIENT_ASYNC,
      setup: "the same nodes; 2 have handed a write to the operating system",
      start: () => servers.quorateWith("async", { durability: "async" }),
    },
    {
      name: KV_CLIENT_STRONG,
      setup: "the same nodes; each key is linearizable, and writes are fsynced on 2",
      start: () => servers.quorateWith("strong", { mode: "strong" }),
    },
    ...(before === undefined ? [] : [former(before)]),
    {
      name: ETCD,
      setup: "gRPC to the leader of 3 members; writes are fsynced on 2, reads are linearizable",
      start: () => servers.etcd(),
    },
    {
      name: "NATS KV",
      setup:
        "@nats-io/kv, 3 replicas; 2 have received a write, without fsync; direct reads ask any 1",
      start: () => servers.nats(),
    },
    {
      name: "ioredis",
      setup:
        "auto-pipelining; writes are fsynced on the primary and reach 2 replicas asynchronously; reads ask the primary",
      start: () => servers.redis(),
    },
    {
      name: KV_CLIENT_TLS,
      setup: "as KvClient, with TLS for clients and peers, and a user's token",
      start: () => servers.quorateTls(),
    },
    {
      name: ETCD_TLS,
      setup: "as etcd3, with TLS for clients and peers, and a user's token",
      start: () => servers.etcdTls(),
    },
  ];
}

async function wrkContenders(servers: Servers): Promise<readonly Driven[]> {
  const { pids, url } = await servers.plainNodes();
  const target = quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES });
  await fill(target, WRK_KEY_SET);
  return [
    {
      name: SINGLE,
      setup: "wrk, 64 connections to the nodes of KvClient",
      pids,
      drive: (load) => driveWithWrk({ ...load, target, keySet: WRK_KEY_SET }, target),
    },
    {
      name: BATCHES,
      setup: `wrk, ${BATCH_CONNECTIONS} connections to the same nodes; latencies are those of a batch`,
      pids,
      drive({ getShare, seconds }) {
        const bodies = batchBodies(getShare === 1 ? "get" : "put", WRK_KEY_SET, BATCH_KEYS);
        return driveWithBatches(
          { url, bodies, size: BATCH_KEYS },
          { connections: BATCH_CONNECTIONS, seconds },
        );
      },
    },
  ];
}
