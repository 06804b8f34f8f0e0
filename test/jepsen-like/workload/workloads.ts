import type { ClientOptions } from "../../../src/test-bench/workload/client-process.ts";
import { COUNTS, ELEMENTS, MergedKey } from "../../../src/test-bench/workload/merged-key.ts";
import { Session } from "../../../src/test-bench/workload/session.ts";
import {
  BASE_WORKLOADS,
  hasResponse,
  hotKey,
  hotSet,
  informed,
  mix,
  type Step,
  type Workload,
  type WorkloadModules,
} from "../../../src/test-bench/workload/workloads.ts";

/** Writes and reads one key, reads and writes another, and reads the first again, each time through a random node. */
function chain(options: ClientOptions, modules: WorkloadModules): Step {
  const session = new Session(options, modules);
  return async () => {
    const [a, b] = [hotKey(modules), hotKey(modules)];
    await session.put(a);
    await session.get(a);
    await session.get(b);
    await session.put(b);
    return hasResponse(session.get(a));
  };
}

const ALL: readonly Workload[] = [
  ...BASE_WORKLOADS,
  {
    name: "churn",
    doc: "keys are constantly deleted and rewritten",
    mode: "lww",
    client: mix({ put: 0.35, delete: 0.35 }),
    readBack: "registers",
  },
  {
    name: "sessions",
    doc: "chains of writes and reads over several keys, each through another node",
    mode: "lww",
    client: chain,
    readBack: "registers",
  },
  {
    name: "set-in-a-key",
    doc: "a set in one key, by read, merge and write with its context",
    mode: "siblings",
    client: (options, modules) => {
      const set = new MergedKey(options, modules, ELEMENTS);
      return () =>
        modules.rng.fraction() < 0.7 ? set.add(hotSet(modules)) : set.read(hotSet(modules));
    },
    readBack: "elements",
  },
  {
    name: "counter",
    doc: "a counter in one key, by read, merge and write with its context",
    mode: "siblings",
    client: (options, modules) => {
      const counter = new MergedKey(options, modules, COUNTS);
      return () =>
        modules.rng.fraction() < 0.7 ? counter.add(hotSet(modules)) : counter.read(hotSet(modules));
    },
    readBack: "counts",
  },
  {
    name: "siblings",
    doc: "concurrent writes with the context of a read, and a few blind writes",
    mode: "siblings",
    client: informed({ delete: 0 }),
    readBack: "registers",
  },
];

export const WORKLOADS: ReadonlyMap<string, Workload> = new Map(ALL.map((it) => [it.name, it]));
