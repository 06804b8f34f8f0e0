import { GET, PUT, YCSB, type Mix } from "../matrix.ts";
import type { ClientsOptions, PartName } from "../options.ts";

export const KV_CLIENT = "KvClient";
export const KV_CLIENT_ASYNC = "KvClient, async";
export const KV_CLIENT_BEFORE = "KvClient, before";
export const KV_CLIENT_STRONG = "KvClient, strong";
export const KV_CLIENT_TLS = "KvClient, TLS";
export const ETCD = "etcd3";
export const ETCD_TLS = "etcd3, TLS";
export const SINGLE = "single requests";
export const BATCH_KEYS = 64;
export const BATCHES = `batches of ${BATCH_KEYS}`;

const CALLS = 256;
/** Compilation counts as CPU time, and on two cores it goes on for about this long. */
const CPU_WARM_UP_SECONDS = 30;

/** One table of the report. */
export interface Part {
  readonly title: string;
  readonly mixes: readonly Mix[];
  readonly concurrency: number;
  readonly warmUpRounds: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly includes: (contender: string) => boolean;
  /** What is counted. */
  readonly unit: "call" | "key";
  /** Each of these contenders gets a column, with its `measure` divided by that of the row. */
  readonly ratios: {
    readonly of: readonly string[];
    readonly measure: "perSecond" | "p50Ms" | "perCpuSecond";
  };
}

export function partsOf({
  rounds,
  seconds,
}: Pick<ClientsOptions, "rounds" | "seconds">): Readonly<Record<PartName, Part>> {
  const isWrk = (name: string): boolean => name === SINGLE || name === BATCHES;
  const calls: Part = {
    title: `${CALLS} concurrent calls from one process`,
    mixes: [PUT, GET],
    concurrency: CALLS,
    // On two cores, three nodes take about 8 s of PUTs to compile their code and reach a steady rate.
    warmUpRounds: 4,
    rounds,
    seconds,
    includes: (name) => !isWrk(name),
    unit: "call",
    ratios: { of: [KV_CLIENT, KV_CLIENT_ASYNC], measure: "perSecond" },
  };
  const strongMixes = [PUT, ...YCSB.filter(({ name }) => name === "YCSB A")];
  return {
    calls,
    ycsb: {
      ...calls,
      title: `YCSB with Zipfian keys, ${calls.title}`,
      mixes: YCSB,
      seconds: seconds / 2,
      includes: (name) => !isWrk(name) && name !== KV_CLIENT_TLS && name !== ETCD_TLS,
    },
    // etcd's client limits its rate, so this part compares the servers' CPU time.
    strong: {
      ...calls,
      title: `Linearizable stores, ${calls.title}`,
      mixes: strongMixes,
      warmUpRounds: Math.ceil(CPU_WARM_UP_SECONDS / (seconds * strongMixes.length)),
      includes: (name) => name === KV_CLIENT_STRONG || name === ETCD,
      ratios: { of: [KV_CLIENT_STRONG], measure: "perCpuSecond" },
    },
    // The difference is small, so it takes many short rounds to tell it from the machine's drift.
    lone: {
      ...calls,
      title: "One call at a time",
      concurrency: 1,
      warmUpRounds: 8,
      rounds: rounds * 9,
      seconds: seconds / 8,
      includes: (name) => name === KV_CLIENT || name === KV_CLIENT_BEFORE,
      ratios: { of: [KV_CLIENT], measure: "p50Ms" },
    },
    batch: {
      ...calls,
      title: "Batches against single requests, by wrk",
      concurrency: 64,
      warmUpRounds: 1,
      includes: isWrk,
      unit: "key",
      ratios: { of: [BATCHES], measure: "perSecond" },
    },
  };
}
