import {
  startCluster,
  type Cluster,
  type ClusterOptions,
} from "../../test/support/processes/cluster.ts";
import { keySetOf } from "../load/keys.ts";
import { median } from "../median.ts";
import { KV_FLAGS, quorateTarget } from "../contenders/quorate.ts";
import { failoverSession } from "../load/failover-session.ts";
import { openHttpSession } from "../load/http-session.ts";
import { fill, offer, OPEN_CONNECTIONS, type OpenLoadResult } from "../load/loops.ts";
import type { Session } from "../load/session.ts";
import { thisMachine, type Machine } from "../machine.ts";
import type { TailOptions } from "./options.ts";
import { TROUBLES, type Trouble } from "./trouble.ts";

const VALUE_BYTES = 100;
const KEY_SET = keySetOf(VALUE_BYTES);
const LOAD = { keySet: KEY_SET, keys: "uniform", getShare: 0.9 } as const;
/** A delay so long that a node effectively never hedges. */
const NEVER_MS = "30000";

const VARIANTS: readonly {
  readonly name: string;
  readonly nodeOptions: NonNullable<ClusterOptions["nodeOptions"]>;
}[] = [
  { name: "as it is", nodeOptions: {} },
  { name: "without spares", nodeOptions: { spareDelayMs: NEVER_MS, spareDelayMinMs: NEVER_MS } },
];

export const PHASES = ["before", "during", "after"] as const;
type Phase = (typeof PHASES)[number];

/** One second of load. */
export interface TailSecond {
  readonly phase: Phase;
  readonly load: OpenLoadResult;
}

export interface TailSeries {
  readonly trouble: string;
  readonly variant: string;
  readonly seconds: readonly TailSecond[];
}

export interface Tail {
  readonly format: 1;
  readonly machine: Machine;
  readonly options: TailOptions;
  readonly series: readonly TailSeries[];
  readonly absent: readonly { readonly name: string; readonly why: string }[];
}

/**
 * Injects each disturbance into a fresh cluster of each variant, and measures latency before,
 * during and after it.
 */
export async function tail(options: TailOptions): Promise<Tail> {
  const machine = thisMachine();
  const series: TailSeries[] = [];
  const absent = TROUBLES.filter(({ needs }) => needs?.met() === false);
  for (const trouble of TROUBLES.filter((one) => !absent.includes(one))) {
    for (const { name, nodeOptions } of VARIANTS) {
      await using cluster = await startCluster({ nodes: 3, nodeOptions, execArgv: KV_FLAGS });
      const seconds = await meet(trouble, cluster, options);
      series.push({ trouble: trouble.name, variant: name, seconds });
      console.error(lineOf({ trouble: trouble.name, variant: name, seconds }));
    }
  }
  const missing = absent.map(({ name, needs }) => ({ name, why: needs?.what ?? "" }));
  return { format: 1, machine, options, series, absent: missing };
}

async function meet(
  trouble: Trouble,
  cluster: Cluster,
  { seconds, rate }: TailOptions,
): Promise<readonly TailSecond[]> {
  // The clients use only the two unaffected nodes.
  const targets = cluster.urls
    .slice(0, 2)
    .map((url) => quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES }));
  const session = failoverSession(
    targets.map((target) => openHttpSession(target, OPEN_CONNECTIONS / 2)),
  );
  try {
    const [target] = targets;
    if (target !== undefined) await fill(target, KEY_SET);
    await second(session, rate);
    const before = await taken("before", { session, seconds, rate });
    let during: readonly TailSecond[];
    {
      await using _undone = await trouble.begin(cluster, seconds);
      during = await taken("during", { session, seconds, rate: trouble.factor * rate });
    }
    return [...before, ...during, ...(await taken("after", { session, seconds, rate }))];
  } finally {
    await session.close();
  }
}

async function taken(
  phase: Phase,
  { session, seconds, rate }: { session: Session; seconds: number; rate: number },
): Promise<readonly TailSecond[]> {
  const all: TailSecond[] = [];
  for (let nth = 0; nth < seconds; nth += 1) {
    all.push({ phase, load: await second(session, rate) });
  }
  return all;
}

function second(session: Session, rate: number): Promise<OpenLoadResult> {
  return offer(session, { ...LOAD, seconds: 1 }, rate);
}

/** Summarises one phase: its typical second and its worst. */
export function phaseOf({ seconds }: TailSeries, phase: Phase) {
  const loads = seconds.filter((one) => one.phase === phase).map(({ load }) => load);
  return {
    perSecond: median(loads.map(({ perSecond }) => perSecond)),
    p50Ms: median(loads.map(({ p50Ms }) => p50Ms)),
    p99Ms: median(loads.map(({ p99Ms }) => p99Ms)),
    worstP99Ms: Math.max(...loads.map(({ p99Ms }) => p99Ms)),
    errors: loads.reduce((sum, { errors }) => sum + errors, 0),
  };
}

export function lineOf(series: TailSeries): string {
  const cells = PHASES.map((phase) => {
    const { p50Ms, p99Ms, worstP99Ms, errors } = phaseOf(series, phase);
    return `${phase}: p50 ${p50Ms.toFixed(1)}, p99 ${p99Ms.toFixed(1)}, worst second ${worstP99Ms.toFixed(1)} ms, ${errors} failed`;
  });
  return `${series.trouble}, ${series.variant}: ${cells.join("; ")}`;
}
