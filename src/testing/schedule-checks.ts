import type { Cluster } from "./cluster-api.ts";

/** For each cluster that has run a schedule, what `simulate` calls once the test's own assertions have passed. */
export const scheduleChecks = new WeakMap<Cluster, (() => void)[]>();
