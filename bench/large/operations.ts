/** The parts that change a loaded cluster: a join, catching up after an outage, and a rolling upgrade. */
import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "../../src/client/client.ts";
import { kvMain } from "../../test/support/build-of.ts";
import { peerAddressOf } from "../../test/support/processes/cluster.ts";
import { metricsOf } from "../../test/support/processes/scrape.ts";
import { valueOf } from "../clients/store.ts";
import { bytesIn } from "../folders.ts";
import { keyName, type KeySet } from "../load/keys.ts";
import type { LoadResult } from "../load/load.ts";
import { offer } from "../load/loops.ts";
import type { Session } from "../load/session.ts";
import type { LargeOptions } from "./options.ts";
import { CALLERS, keyOf, RECORD_BYTES, verifyAll, writeAll } from "./records.ts";
import { clientFigures, labelled, type Figures } from "./report.ts";
import { MEMBERS, TIMEOUT_MS, type QuorateSystem } from "./systems.ts";
import { WORKLOADS } from "./ycsb.ts";

const POLL_MS = 100;
const UPGRADE_RATE = 200;
const RECORDS_PER_RESTART = 1_000;

export async function joinIdle(
  system: QuorateSystem,
  keySet: KeySet,
  { waitSeconds }: LargeOptions,
): Promise<Figures> {
  const diskMb = async (ids: readonly string[]): Promise<number> => {
    const sizes = await Promise.all(ids.map((id) => bytesIn(system.cluster.node(id).data)));
    return Math.max(...sizes) / 1e6;
  };
  const before = await diskMb(MEMBERS);
  const joined = await addNode(system, keySet);
  await sleep(waitSeconds * 1_000);
  return {
    ...joined,
    "disk MB before": before,
    "disk MB expected": (before * MEMBERS.length) / (MEMBERS.length + 1),
    [`disk MB after ${waitSeconds} s, old nodes`]: await diskMb(MEMBERS),
    [`disk MB after ${waitSeconds} s, new node`]: await diskMb(["n4"]),
  };
}

export async function catchUp(
  { cluster, session }: QuorateSystem,
  keySet: KeySet,
  options: LargeOptions,
): Promise<Figures> {
  const missed = { prefix: "missed:", count: Math.min(options.missed, keySet.count) };
  const stale = cluster.node("n3");
  await stale.stop();
  await writeAll(session, missed);
  // Hints are in memory.
  await Promise.all(["n1", "n2"].map((id) => cluster.node(id).stop()));
  await cluster.recoverNodes();
  const { seconds, share } = await untilRepaired(stale.url, missed, options.waitSeconds);
  return {
    "missed writes": missed.count,
    "repaired %": 100 * share,
    seconds,
    "keys/s": (share * missed.count) / seconds,
  };
}

/** @throws if a request fails or a record is lost */
export async function upgrade(
  { cluster, session, operator, mains }: QuorateSystem,
  keySet: KeySet,
): Promise<Figures> {
  const written = [keySet];
  const restartAll = async (): Promise<number> => {
    const began = performance.now();
    for (const id of MEMBERS) {
      await cluster.node(id).stop();
      // The leading digits put these records' numbers above those of the loaded ones.
      const added = { prefix: `added:${10 + written.length}`, count: RECORDS_PER_RESTART };
      await writeAll(session, added);
      written.push(added);
      await cluster.recoverNodes();
      await operator.untilHealthy();
    }
    return secondsSince(began);
  };
  const stage = async (name: string): Promise<Figures> => {
    const [clients, seconds] = await underLoad(session, { keySet, rate: UPGRADE_RATE }, restartAll);
    for (const records of written) await verifyAll(session, records);
    if (clients.errors > 0) throw new Error(`${name}: ${clients.errors} requests failed`);
    const verified = written.reduce((sum, { count }) => sum + count, 0);
    return labelled(name, { seconds, ...clientFigures(clients), "verified records": verified });
  };
  for (const id of MEMBERS) mains.set(id, kvMain(undefined));
  const upgraded = await stage("to current");
  mains.clear();
  return { ...upgraded, ...(await stage("rollback")) };
}

export async function addNode(
  { cluster, operator }: QuorateSystem,
  keySet: KeySet,
): Promise<Figures> {
  const node = cluster.node("n4");
  node.start();
  const address = await peerAddressOf(node);
  const began = performance.now();
  await operator.run("member", "add", `${node.id}=${address}`, "--wait");
  const seconds = secondsSince(began);
  const [received = 0] = (await metricsOf(node.url)).get("kv_resync_bytes_total") ?? [];
  // Rates count each key once, even if several replicas sent it.
  const keys = (keySet.count * MEMBERS.length) / (MEMBERS.length + 1);
  return {
    seconds,
    "keys/s": keys / seconds,
    "MB/s of values": (keys * RECORD_BYTES) / 1e6 / seconds,
    "received MB": received / 1e6,
  };
}

/** Offers workload A for as long as `work` takes. */
export function underLoad<T>(
  session: Session,
  { keySet, rate }: { readonly keySet: KeySet; readonly rate: number },
  work: () => Promise<T>,
): Promise<[LoadResult, T]> {
  let isDone = false;
  return Promise.all([
    offer(session, { ...WORKLOADS.A, keySet, seconds: Infinity, until: () => isDone }, rate),
    work().finally(() => (isDone = true)),
  ]);
}

/**
 * Reads a node's own copies (R=1) group by group, and polls one stale record at a time. Each group is spread
 * over the key space, so most are read only after the repair and do not slow it down.
 *
 * @returns when the last stale record was seen repaired; after `secondsMax`, an estimate of the repaired share
 */
async function untilRepaired(
  url: string,
  records: KeySet,
  secondsMax: number,
): Promise<{ seconds: number; share: number }> {
  await using client = new KvClient({ endpoints: [url], timeoutMs: TIMEOUT_MS });
  const isRepaired = async (name: string): Promise<boolean> => {
    const reading = await client.get(keyOf(name), { r: 1 });
    return reading.kind === "value" && reading.text() === valueOf(name, RECORD_BYTES);
  };
  const began = performance.now();
  let seconds = 0;
  for (let first = 0; first < records.count; first += CALLERS) {
    const length = Math.min(CALLERS, records.count - first);
    const names = Array.from({ length }, (_, nth) => keyName(records, first + nth));
    for (let polls = 0; ; polls += 1) {
      const states = await Promise.all(names.map(isRepaired));
      const repaired = states.filter(Boolean).length;
      const stale = names[states.indexOf(false)];
      if (first === 0 || polls > 0) seconds = secondsSince(began);
      if (stale === undefined) break;
      if (seconds > secondsMax) return { seconds, share: (first + repaired) / (first + length) };
      do await sleep(POLL_MS);
      while (secondsSince(began) <= secondsMax && !(await isRepaired(stale)));
    }
  }
  return { seconds, share: 1 };
}

function secondsSince(began: number): number {
  return (performance.now() - began) / 1_000;
}
