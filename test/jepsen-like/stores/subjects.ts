import { PORTABLE_WORKLOADS } from "../../../src/test-bench/workload/workloads.ts";
import type { CondaPackage } from "../../support/conda-tools.ts";
import { startEtcd, startQuorate, startRedis, type StartCluster } from "./clusters.ts";

const WORKLOADS = [...PORTABLE_WORKLOADS.keys()];

/** A store in one mode, and what its documentation predicts. */
export interface Subject {
  readonly store: string;
  readonly mode: (workload: string) => string;
  readonly program?: CondaPackage;
  readonly start: StartCluster;
  /** The flags of `kv test run` that select it. */
  readonly flags: readonly string[];
  /** The workloads that must pass, under partitions and without faults. */
  readonly passes: { readonly partitioned: readonly string[]; readonly healthy: readonly string[] };
  /** The workloads that must find a violation under partitions. For those in neither list, timing decides. */
  readonly fails: readonly string[];
}

const ALWAYS = { partitioned: WORKLOADS, healthy: WORKLOADS };

const etcd = (reads: string): Omit<Subject, "passes" | "fails"> => ({
  store: "etcd",
  mode: () => `${reads} reads`,
  program: "etcd",
  start: startEtcd,
  // An isolated member holds each request until its timeout. Ten clients would complete only about 100 operations.
  flags: ["--driver", "etcd", "--driver-option", `reads=${reads}`, "--clients", "50"],
});

export const SUBJECTS: ReadonlyMap<string, Subject> = new Map(
  Object.entries<Subject>({
    quorate: {
      store: "Quorate",
      mode: (workload) => `${PORTABLE_WORKLOADS.get(workload)?.mode}, R=W=2`,
      start: startQuorate,
      flags: [],
      passes: ALWAYS,
      fails: [],
    },
    "etcd-linearizable": { ...etcd("linearizable"), passes: ALWAYS, fails: [] },
    "etcd-serializable": {
      ...etcd("serializable"),
      // A follower may lag without any fault. Locks never read, and a set is read only after the last heal.
      passes: { partitioned: ["lock"], healthy: ["lock"] },
      fails: ["register", "cas", "counter"],
    },
    redis: {
      store: "Redis",
      mode: () => "Sentinel",
      program: "redis-server",
      start: startRedis,
      flags: ["--driver", "redis"],
      passes: { partitioned: [], healthy: WORKLOADS },
      fails: WORKLOADS,
    },
  }),
);

export interface StoreTest {
  /** Such as `redis:set`. */
  readonly name: string;
  readonly subject: Subject;
  readonly workload: string;
}

/** @param selectors each `STORE` or `STORE:WORKLOAD`; none selects every test @throws if one matches nothing */
export function selectTests(selectors: readonly string[]): readonly StoreTest[] {
  const all = [...SUBJECTS].flatMap(([id, subject]) =>
    WORKLOADS.map((workload) => ({ name: `${id}:${workload}`, subject, workload })),
  );
  const matches = ({ name }: StoreTest, selector: string): boolean =>
    name === selector || name.startsWith(`${selector}:`);
  const unknown = selectors.find((selector) => !all.some((test) => matches(test, selector)));
  if (unknown !== undefined) {
    throw new Error(
      `there is no test '${unknown}'. Stores: ${[...SUBJECTS.keys()].join(", ")}. Workloads: ${WORKLOADS.join(", ")}.`,
    );
  }
  return all.filter((test) => selectors.length === 0 || selectors.some((it) => matches(test, it)));
}
