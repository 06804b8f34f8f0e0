import { startCluster, type Cluster } from "../../test/support/processes/cluster.ts";
import { bytesIn } from "../folders.ts";
import { KV_FLAGS, quorateTarget } from "../contenders/quorate.ts";
import { drive } from "../load/drive.ts";
import type { KeySet } from "../load/keys.ts";
import type { Load } from "../load/load.ts";
import { closedLoop, fill } from "../load/loops.ts";
import type { HttpTarget, Op } from "../load/template.ts";
import { thisMachine, type Machine } from "../machine.ts";
import { usageOf } from "../processes.ts";
import type { GrowthOptions } from "./options.ts";
import { storeKeys } from "./store-keys.ts";

const VALUE_BYTES = 100;
const FEW_KEYS = 10_000;
const WARM_UP_SECONDS = 1;

/** One load on a cluster of some size. */
export interface GrowthRow {
  /** What was varied, and its value. */
  readonly of: "keys" | "nodes" | "connections";
  readonly size: number;
  readonly op: Op;
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly cpuMicrosPerRequest: number;
  readonly errors: number;
  /** Memory of all nodes together. */
  readonly residentBytes: number;
}

/** The start of a node on a data set of this size. */
export interface StartRow {
  readonly keys: number;
  readonly folderBytes: number;
  /** The time from a node's start until it serves requests. */
  readonly startMs: number;
}

export interface Growth {
  readonly format: 1;
  readonly machine: Machine;
  readonly options: GrowthOptions;
  readonly rows: readonly GrowthRow[];
  readonly starts: readonly StartRow[];
}

/** What an operation costs as data, nodes and connections grow; one of them at a time. */
export async function growth(options: GrowthOptions): Promise<Growth> {
  const machine = thisMachine();
  const rows: GrowthRow[] = [];
  const starts: StartRow[] = [];
  for (const count of options.keys) {
    await using cluster = await clusterOf(3);
    const keySet = keySetOf(count);
    await holdKeys(cluster, keySet);
    // Every key is used once before any repeats, so a cache helps little with a large set.
    for (const op of ["get", "put"] as const) {
      const load = loadOf(cluster, { op, keySet, seconds: options.seconds });
      const take = (): ReturnType<typeof drive> => closedLoop({ ...load, keys: "apart" });
      rows.push(await measured({ of: "keys", size: count, op }, cluster, take));
    }
    starts.push({ keys: count, ...(await restarted(cluster)) });
  }
  for (const count of options.nodes) {
    await using cluster = await clusterOf(count);
    await rowsOf({ of: "nodes", size: count }, { cluster, options, rows });
  }
  for (const count of options.connections) {
    await using cluster = await clusterOf(3);
    await rowsOf(
      { of: "connections", size: count },
      { cluster, options, rows, connections: count },
    );
  }
  return { format: 1, machine, options, rows, starts };
}

/** Restarts the nodes, each with all keys, and warms up the JIT with other keys. */
async function holdKeys(cluster: Cluster, keySet: KeySet): Promise<void> {
  const all = Object.values(cluster.nodes);
  await Promise.all(all.map((node) => node.stop()));
  await storeKeys(
    all.map(({ data }) => data),
    keySet,
    VALUE_BYTES,
  );
  for (const node of all) node.start();
  await Promise.all(all.map((node) => node.waitReady()));
  const others = { prefix: "warm-", count: FEW_KEYS };
  await fill(targetAt(cluster), others);
  const load = loadOf(cluster, { op: "get", keySet: others, seconds: WARM_UP_SECONDS });
  await drive(load);
}

function clusterOf(nodes: number): Promise<Cluster> {
  return startCluster({ nodes, execArgv: KV_FLAGS });
}

function keySetOf(count: number): KeySet {
  return { prefix: "g-", count };
}

function targetAt({ urls }: Cluster): HttpTarget {
  return quorateTarget(urls[0] ?? "", { quorum: "quorum", valueBytes: VALUE_BYTES });
}

function loadOf(
  cluster: Cluster,
  { op, keySet, seconds }: { op: Op; keySet: KeySet; seconds: number },
): Load {
  const getShare = op === "get" ? 1 : 0;
  return { target: targetAt(cluster), keySet, keys: "uniform", getShare, seconds };
}

async function rowsOf(
  what: Pick<GrowthRow, "of" | "size">,
  at: {
    readonly cluster: Cluster;
    readonly options: GrowthOptions;
    readonly rows: GrowthRow[];
    readonly connections?: number;
  },
): Promise<void> {
  const { cluster, options, rows, connections } = at;
  const keySet = keySetOf(FEW_KEYS);
  await fill(targetAt(cluster), keySet);
  for (const op of ["get", "put"] as const) {
    const load = loadOf(cluster, { op, keySet, seconds: options.seconds });
    const some = connections === undefined ? load : { ...load, connections };
    await drive({ ...some, seconds: WARM_UP_SECONDS });
    rows.push(await measured({ ...what, op }, cluster, () => drive(some)));
  }
}

async function measured(
  what: Pick<GrowthRow, "of" | "size" | "op">,
  { nodes }: Cluster,
  take: () => ReturnType<typeof drive>,
): Promise<GrowthRow> {
  const pids = Object.values(nodes).map(({ pid }) => pid);
  const before = usageOf(pids);
  const { requests, perSecond, p99Ms, errors } = await take();
  const after = usageOf(pids);
  const row = {
    ...what,
    perSecond,
    p99Ms,
    cpuMicrosPerRequest: ((after.cpuSeconds - before.cpuSeconds) * 1e6) / requests,
    errors,
    residentBytes: after.residentBytes,
  };
  console.error(lineOf(row));
  return row;
}

/** Restarts one node. It shuts down cleanly, so that it has no log to replay. */
async function restarted(cluster: Cluster): Promise<Omit<StartRow, "keys">> {
  const n3 = cluster.node("n3");
  await n3.stop();
  const folderBytes = await bytesIn(n3.data);
  const began = performance.now();
  n3.start();
  await n3.waitReady();
  return { folderBytes, startMs: performance.now() - began };
}

export function lineOf(row: GrowthRow): string {
  const { of, size, op, perSecond, p99Ms, cpuMicrosPerRequest, residentBytes, errors } = row;
  return (
    `${size} ${of}, ${op}: ${perSecond.toFixed(0)}/s, p99 ${p99Ms.toFixed(1)} ms, ` +
    `${cpuMicrosPerRequest.toFixed(1)} CPU µs a request, ${(residentBytes / 2 ** 20).toFixed(0)} MiB resident, ${errors} errors`
  );
}
