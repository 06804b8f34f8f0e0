/**
 * `npm run bench`: what a quorum costs. Divides the CPU time of all node processes per GET (R=2) and per fsynced PUT
 * (W=2) on three nodes by that of a bare `node:http` server that stores nothing. Both are measured in interleaved rounds in one run,
 * so the machine's speed cancels out of the ratio. The load goes to one node. A third ratio is that of PUTs with a
 * causal context in a siblings bucket to PUTs in an lww bucket, a fourth that of PUTs in a bucket with a change feed.
 */
import { parseArgs } from "node:util";
import { keySetOf } from "./load/keys.ts";
import { median } from "./median.ts";
import { startBareServer } from "./contenders/bare.ts";
import { isRefusal, type Contender } from "./contenders/contender.ts";
import { startCluster, type Cluster } from "./contenders/quorate.ts";
import { drive } from "./load/drive.ts";
import type { LoadResult } from "./load/load.ts";
import { fill } from "./load/loops.ts";
import type { Op, Target } from "./load/template.ts";
import { driveWithContexts, hasWrk } from "./load/wrk.ts";
import { usageOf } from "./processes.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "1" },
    rounds: { type: "string", default: "15" },
    port: { type: "string", default: "17080" },
  },
});
const rounds = Number(values.rounds);
const VALUE_BYTES = 100;
const KEY_SET = keySetOf(VALUE_BYTES);
const SIBLINGS = "siblings";
const FOLLOWED = "followed";

interface Sample extends LoadResult {
  readonly cpuMicros: number;
}

function targetOf(contender: Contender): Target {
  const target = contender.target({ quorum: "quorum", valueBytes: VALUE_BYTES });
  if (isRefusal(target)) throw new Error(target.why);
  return target;
}

/** The contender whose CPU time a row shows, and the load that drives it for some seconds. */
interface Row {
  readonly name: string;
  readonly contender: Contender;
  readonly drive: (seconds: number) => Promise<LoadResult>;
}

function closedLoop(name: string, contender: Contender, op: Op): Row {
  const load = { target: targetOf(contender), keySet: KEY_SET, keys: "uniform" } as const;
  const getShare = op === "get" ? 1 : 0;
  return { name, contender, drive: (seconds) => drive({ ...load, getShare, seconds }) };
}

function withContexts(name: string, contender: Cluster, bucket: string): Row {
  const put = { url: contender.urls[0] ?? "", bucket, valueBytes: VALUE_BYTES };
  return { name, contender, drive: (seconds) => driveWithContexts(put, seconds) };
}

async function sample({ contender, drive: run }: Row): Promise<Sample> {
  const before = usageOf(contender.pids);
  const result = await run(Number(values.seconds));
  const spent = usageOf(contender.pids).cpuSeconds - before.cpuSeconds;
  return { ...result, cpuMicros: (spent * 1e6) / result.requests };
}

function row(cells: readonly string[]): void {
  console.log(cells.map((cell, i) => (i === 0 ? cell.padEnd(24) : cell.padStart(11))).join(""));
}

async function createBucket(
  { urls }: Cluster,
  name: string,
  properties: Readonly<Record<string, string>>,
): Promise<void> {
  const body = JSON.stringify(properties);
  const created = await fetch(`${urls[0]}/v1/buckets/${name}`, { method: "PUT", body });
  if (!created.ok) throw new Error(await created.text());
}

async function measure(bare: Contender, cluster: Cluster): Promise<Map<string, Sample[]>> {
  await createBucket(cluster, SIBLINGS, { mode: "siblings" });
  await createBucket(cluster, FOLLOWED, { changes: "on" });
  const rows = [
    closedLoop("bare PUT", bare, "put"),
    closedLoop("quorum PUT, fsync, W=2", cluster, "put"),
    closedLoop("bare GET", bare, "get"),
    closedLoop("quorum GET, R=2", cluster, "get"),
    withContexts("PUT, own keys, lww", cluster, "default"),
    withContexts("the same, siblings", cluster, SIBLINGS),
    withContexts("the same, changes on", cluster, FOLLOWED),
  ];
  await fill(targetOf(cluster), KEY_SET);
  for (const { drive: run } of rows) await run(1);
  const samples = new Map<string, Sample[]>(rows.map(({ name }) => [name, []]));
  for (let round = 0; round < rounds; round++) {
    for (const one of rows) samples.get(one.name)?.push(await sample(one));
  }
  return samples;
}

function print(samples: ReadonlyMap<string, readonly Sample[]>): void {
  console.log(
    `medians of ${rounds} rounds of ${values.seconds} s, 64 connections to one node, values of 100 bytes, 10,000 keys`,
  );
  row(["", "requests/s", "p50 ms", "p99 ms", "CPU µs/req", "errors"]);
  for (const [name, taken] of samples) {
    const middle = (of: (one: Sample) => number): number => median(taken.map(of));
    row([
      name,
      middle((one) => one.perSecond).toFixed(0),
      middle((one) => one.p50Ms).toFixed(2),
      middle((one) => one.p99Ms).toFixed(2),
      middle((one) => one.cpuMicros).toFixed(1),
      String(taken.reduce((sum, one) => sum + one.errors, 0)),
    ]);
  }
  // Round by round: the speed of a shared machine drifts by more than some rows differ.
  const ratio = (over: string, under: string): string => {
    const ratios = (samples.get(over) ?? []).map(
      ({ cpuMicros }, round) => cpuMicros / (samples.get(under)?.[round]?.cpuMicros ?? Number.NaN),
    );
    return median(ratios).toFixed(2);
  };
  console.log(
    `CPU of a quorum GET, relative to a bare GET: ${ratio("quorum GET, R=2", "bare GET")}×`,
  );
  console.log(
    `CPU of a quorum PUT, relative to a bare PUT: ${ratio("quorum PUT, fsync, W=2", "bare PUT")}×`,
  );
  console.log(
    `CPU of a PUT with context in a siblings bucket, relative to lww: ${ratio("the same, siblings", "PUT, own keys, lww")}×`,
  );
  console.log(
    `CPU of a PUT in a bucket with a change feed, relative to one without: ${ratio("the same, changes on", "PUT, own keys, lww")}×`,
  );
}

async function main(): Promise<void> {
  if (!hasWrk()) {
    throw new Error(
      "this benchmark drives the servers with wrk, which is not on PATH (Debian: apt-get install wrk)",
    );
  }
  const bare = await startBareServer();
  try {
    const cluster = await startCluster(Number(values.port));
    try {
      print(await measure(bare, cluster));
    } finally {
      await cluster.stop();
    }
  } finally {
    await bare.stop();
  }
}

main().catch((error: unknown) => {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
});
