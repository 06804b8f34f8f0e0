import {
  WORKLOAD_ALIASES,
  WORKLOAD_NAMES,
} from "../../../src/test-bench/workload/workload-names.ts";
import { workloadNamed, type Workload } from "../../../src/test-bench/workload/workloads.ts";

/**
 * The workloads of `kv test run`, under all their names. Only `counter` differs: saved runs and scripts use it here for
 * the counter in a `siblings` key.
 */
export const WORKLOADS: ReadonlyMap<string, Workload> = new Map(
  [...WORKLOAD_NAMES, ...WORKLOAD_ALIASES.keys()].flatMap((name) => {
    const workload = workloadNamed(name === "counter" ? "counter-in-a-key" : name);
    return workload === undefined ? [] : [[name, workload] as const];
  }),
);
