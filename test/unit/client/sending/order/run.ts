// `node run.ts FIRST COUNT` simulates these seeds up to the first violation, and prints JSON. In each, three clients make unawaited
// calls on two keys of three real nodes, while requests are aborted, lost and delayed, and nodes fail.
import process from "node:process";
import { KvClient, KvError } from "../../../../../src/client/client.ts";
import { simulate, type SimulatedCluster } from "../../../../../src/testing/testing.ts";
import { BUCKET, CALLS, KEYS } from "./calls.ts";
import { Gateway } from "./gateway.ts";
import { isLinearizable, type Operation } from "./history.ts";

export interface Report {
  /** The seeds with a violation, each with the history of the key. */
  readonly violations: string[];
  readonly counts: Record<
    "calls" | "succeeded" | "unknown" | "superseded" | "lateRequests",
    number
  >;
}

const BURSTS = 5;
const WEIGHTED = CALLS.flatMap((entry) => Array.from({ length: entry[1] }, () => entry));

/**
 * A stale read shows only if other reads have seen the order of the writes around it. So one burst in three has mostly
 * gets, spread over the time of a slow response.
 */
const MIXES = [
  ...[1, 2].map(() => ({ calls: WEIGHTED, pausesMs: [0, 0, 0, 0, 0, 1, 4, 30, 100] })),
  { calls: ["put", "get", "get"].map(callNamed), pausesMs: [10, 20, 30] },
];

const report: Report = {
  violations: [],
  counts: { calls: 0, succeeded: 0, unknown: 0, superseded: 0, lateRequests: 0 },
};

const pick = <T>(all: readonly T[]): T => all[Math.floor(Math.random() * all.length)] as T;
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

class History {
  readonly byKey = new Map<string, Operation[]>(KEYS.map((key) => [key, []]));
  #events = 0;

  async call(
    kv: KvClient,
    client: number,
    [name, , call]: (typeof CALLS)[number],
    key = pickKey(),
  ) {
    const nth = this.#events++;
    const control = new AbortController();
    const abortMs = pick([0, 1, 3, 10, ...Array.from({ length: 36 }, () => undefined)]);
    const signal = abortMs === undefined ? undefined : control.signal;
    const limits = { timeoutMs: client === 0 ? 1_000 : 5_000, signal };
    const other = KEYS.find((each) => each !== key) as string;
    const effects: Parameters<typeof call>[1] = [];
    const calling = call({ kv, key, other, value: `${1_000 * (nth + 1)}`, limits }, effects);
    if (abortMs === 0) control.abort();
    else if (abortMs !== undefined) setTimeout(() => control.abort(), abortMs);
    const [ended] = await Promise.allSettled([calling]);
    const endedAt = this.#events++;
    const error: unknown = ended.status === "rejected" ? ended.reason : undefined;
    const isAborted = error !== undefined && error === signal?.reason;
    if (error !== undefined && !isAborted && !(error instanceof KvError)) throw error;
    count(ended);
    const isUnapplied = error instanceof KvError && error.outcome === "not-applied";
    for (const { key: its, hasWritten = false, isOptional = false, ...effect } of effects) {
      this.byKey.get(its)?.push({
        ...effect,
        ...(isUnapplied && { apply: () => false }),
        name: `${name} (${ended.status === "fulfilled" ? shown(ended.value) : isAborted ? "aborted" : String(error)})`,
        client,
        nth,
        endedAt,
        isOptional: isOptional || error !== undefined,
        hasWritten: hasWritten && error === undefined,
      });
    }
  }
}

function shown(result: unknown): string {
  return typeof result === "string" ? result : "ok";
}

function callNamed(wanted: string): (typeof CALLS)[number] {
  return CALLS.find(([name]) => name === wanted) as (typeof CALLS)[number];
}

function pickKey(): string {
  return pick([KEYS[0], KEYS[0], KEYS[1]]);
}

function count(ended: PromiseSettledResult<unknown>): void {
  const { counts } = report;
  counts.calls += 1;
  if (ended.status === "rejected") counts.unknown += Number(ended.reason.outcome === "unknown");
  else {
    counts.succeeded += 1;
    counts.superseded += Number(/superseded/.test(Object(ended.value).etag));
  }
}

async function injectFault(cluster: SimulatedCluster, gateway: Gateway): Promise<void> {
  const node = pick(cluster.nodes);
  const faults = [
    () => undefined,
    () => gateway.hold(pick([3, 20, 1_200]), pick([1_500, 4_000, 9_000])),
    () => gateway.hold(pick([3, 20, 1_200]), pick([1_500, 4_000, 9_000])),
    () => cluster.loseResponses({ count: pick([1, 3]) }),
    () => cluster.loseResponses({ count: pick([1, 3]) }),
    () => cluster.loseRequests({ count: 2 }),
    () => cluster.stopNode(node),
    () => cluster.pauseNode(node),
    () => cluster.isolate(node),
  ];
  await pick<() => unknown>(faults)();
}

async function scenario(cluster: SimulatedCluster): Promise<History> {
  using gateway = new Gateway();
  const history = new History();
  const clients = [0, 1, 2].map(() => new KvClient({ endpoints: cluster.endpoints }));
  // A client merges puts once a response has shown it the bucket's mode.
  for (const kv of clients) await kv.put("other", "", { bucket: BUCKET });
  let mix = pick(MIXES);
  const burst = async (kv: KvClient, client: number): Promise<unknown> => {
    const calls: Promise<unknown>[] = [];
    for (let left = pick([2, 4, 8]); left > 0; left--) {
      const ms = pick(mix.pausesMs);
      if (ms > 0) await pause(ms);
      calls.push(history.call(kv, client, pick(mix.calls)));
    }
    return Promise.all(calls);
  };
  for (let nth = 0; nth < BURSTS; nth++) {
    const fault = pause(pick([0, 0, 3])).then(() => injectFault(cluster, gateway));
    await Promise.all([fault, ...clients.map(burst)]);
    await cluster.recover();
    mix = pick(MIXES);
  }
  // Every late request has arrived by then.
  await pause(10_000);
  for (const key of KEYS) await history.call(clients[1] as KvClient, 1, callNamed("get"), key);
  report.counts.lateRequests += gateway.lateRequests;
  return history;
}

const [first = 1, seeds = 1] = process.argv.slice(2).map(Number);
for (let seed = first; seed < first + seeds && report.violations.length === 0; seed++) {
  const history = await simulate({ seed, buckets: { [BUCKET]: { mode: "strong" } } }, scenario);
  for (const [key, operations] of history.byKey) {
    if (isLinearizable(operations)) continue;
    const lines = operations
      .toSorted((one, other) => one.nth - other.nth)
      .map(({ client, name, nth, endedAt }) => `${nth}-${endedAt} c${client} ${name}`);
    report.violations.push(`seed ${seed}, key ${key}:\n${lines.join("\n")}`);
  }
}
process.stdout.write(JSON.stringify(report));
