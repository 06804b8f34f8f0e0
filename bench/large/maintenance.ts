/** The parts that measure what clients feel of a join and of a restart. */
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterNode } from "../../test/support/processes/cluster-node.ts";
import { metricsOf } from "../../test/support/processes/scrape.ts";
import type { KeySet } from "../load/keys.ts";
import type { LoadResult } from "../load/load.ts";
import { offer, saturate } from "../load/loops.ts";
import type { Session } from "../load/session.ts";
import { usageOf, writtenBytesOf } from "../processes.ts";
import { addNode, underLoad } from "./operations.ts";
import type { LargeOptions } from "./options.ts";
import { CALLERS } from "./records.ts";
import { clientFigures, labelled, type Figures } from "./report.ts";
import { MEMBERS, type QuorateSystem } from "./systems.ts";
import { WARM_UP_SECONDS, WORKLOADS } from "./ycsb.ts";

const BUSY_SHARE = 1 / 2;
const BUSY_SHARE_MAX = 2 / 3;
/** The search for the rate that keeps the cores that busy. */
const SEARCH = { firstRate: 1_000, steps: 6, seconds: 2 };
/** A node compacts if it writes this much more in a second than usual. */
const COMPACTING_BYTES_MIN = 5e6;
/** A join has ended once no node has compacted for this long, and the old nodes have shrunk to this share. */
const QUIET_SECONDS = 3;
const SHRUNK_SHARE = 0.9;
const RESTART_SECONDS = 10;

export async function joinLoaded(
  system: QuorateSystem,
  keySet: KeySet,
  { seconds, waitSeconds }: LargeOptions,
): Promise<Figures> {
  const { cluster, session } = system;
  const load = { ...WORKLOADS.A, keySet, connections: CALLERS, seconds };
  await saturate(session, { ...load, seconds: WARM_UP_SECONDS / 2 });
  let rate = SEARCH.firstRate;
  for (let step = 0; step < SEARCH.steps; step++) {
    const [, busy] = await withBusyShare(offer(session, { ...load, ...SEARCH }, rate));
    rate *= BUSY_SHARE / busy;
  }
  const writtenBefore = usageOf(system.pids).writtenBytes;
  const [baseline, busy] = await withBusyShare(offer(session, load, rate));
  if (busy > BUSY_SHARE_MAX)
    throw new Error(
      `the cores are ${Math.round(100 * busy)} % busy before the join; stop other programs`,
    );
  const baselineBytes =
    (usageOf(system.pids).writtenBytes - writtenBefore) / MEMBERS.length / seconds;
  const tableBytes = async (): Promise<number> => {
    const metrics = await Promise.all(cluster.urls.map((url) => metricsOf(url)));
    return Math.max(...metrics.flatMap((all) => all.get("kv_storage_table_bytes") ?? []));
  };
  const bytesBefore = await tableBytes();
  const [copy, joined] = await underLoad(session, { keySet, rate }, () => addNode(system, keySet));
  const pids = Object.values(cluster.nodes).map(({ pid }) => pid);
  const isCompacting = async (among: readonly number[]): Promise<boolean> =>
    (await mostWrittenInSecond(among)) > baselineBytes + COMPACTING_BYTES_MIN;
  const [cleanup, cleanupSeconds] = await underLoad(session, { keySet, rate }, () =>
    secondsUntil(waitSeconds, () => isCompacting(system.pids)),
  );
  let quietSeconds = 0;
  const [compaction, compactionSeconds] = await underLoad(session, { keySet, rate }, () =>
    secondsUntil(waitSeconds, async () => {
      quietSeconds = (await isCompacting(pids)) ? 0 : quietSeconds + 1;
      return quietSeconds >= QUIET_SECONDS && (await tableBytes()) < SHRUNK_SHARE * bytesBefore;
    }),
  );
  const phase = (name: string, result: LoadResult, figures: Figures): Figures =>
    labelled(name, {
      ...figures,
      ...clientFigures(result),
      "p99/usual": result.p99Ms / baseline.p99Ms,
    });
  return {
    ...labelled("usual", { "CPU busy %": 100 * busy, ...clientFigures(baseline) }),
    ...phase("copy", copy, joined),
    ...phase("cleanup", cleanup, { seconds: cleanupSeconds }),
    ...phase("compaction", compaction, { seconds: compactionSeconds }),
    "tables of the fullest old node, % of before": (100 * (await tableBytes())) / bytesBefore,
  };
}

export function restart(
  system: QuorateSystem,
  _keySet: KeySet,
  options: LargeOptions,
): Promise<Figures> {
  return insertAround(system, options, (node) => node.stop());
}

export function crash(
  system: QuorateSystem,
  _keySet: KeySet,
  options: LargeOptions,
): Promise<Figures> {
  return insertAround(system, options, (node) => node.kill());
}

/** Ends and starts all nodes at once, so that no warm replica hides a cold one. */
async function insertAround(
  { cluster, session }: QuorateSystem,
  { seconds }: LargeOptions,
  end: (node: ClusterNode) => Promise<unknown>,
): Promise<Figures> {
  const insert = inserter(session);
  await insert(WARM_UP_SECONDS);
  const baseline = await insert(seconds);
  const nodes = MEMBERS.map((id) => cluster.node(id));
  await Promise.all(nodes.map(end));
  const began = performance.now();
  await cluster.recoverNodes();
  const startSeconds = (performance.now() - began) / 1_000;
  const { cpuSeconds } = usageOf(nodes.map(({ pid }) => pid));
  const first = await insert(RESTART_SECONDS - Math.min(startSeconds, RESTART_SECONDS - 1));
  const after = await insert(seconds);
  const later = await insert(seconds);
  return {
    "start s": startSeconds,
    "CPU s of a node's start": cpuSeconds / nodes.length,
    ...labelled("usual", clientFigures(baseline)),
    ...labelled(`first ${RESTART_SECONDS} s`, clientFigures(first)),
    ...labelled("then", clientFigures(after)),
    ...labelled("later", clientFigures(later)),
    "rate then/usual": after.perSecond / baseline.perSecond,
  };
}

/** @returns a function that inserts new records for some seconds, as fast as the cluster takes them */
function inserter(session: Session): (seconds: number) => Promise<LoadResult> {
  // Far above the numbers of the loaded records.
  let next = 1_000_000_000;
  const send: Session["send"] = () => session.send("put", `inserted:${next++}`);
  const load = { keySet: { prefix: "", count: 1 }, keys: "apart", getShare: 0 } as const;
  return (seconds) => saturate({ ...session, send }, { ...load, connections: CALLERS, seconds });
}

/** @returns also the share of the machine's CPU time that was used meanwhile */
async function withBusyShare<T>(work: Promise<T>): Promise<[T, number]> {
  const busyMs = (): number =>
    cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0);
  const [began, before] = [performance.now(), busyMs()];
  const result = await work;
  return [result, (busyMs() - before) / cpus().length / (performance.now() - began)];
}

async function mostWrittenInSecond(pids: readonly number[]): Promise<number> {
  const written = (): number[] => pids.map(writtenBytesOf);
  const before = written();
  await sleep(1_000);
  return Math.max(...written().map((bytes, at) => bytes - (before[at] ?? 0)));
}

/** @returns the seconds until `isDone`, which is polled without a pause, or about `secondsMax` */
async function secondsUntil(secondsMax: number, isDone: () => Promise<boolean>): Promise<number> {
  const began = performance.now();
  const seconds = (): number => (performance.now() - began) / 1_000;
  while (seconds() < secondsMax && !(await isDone()));
  return seconds();
}
