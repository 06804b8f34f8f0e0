/** Apart from the workloads, so that other commands of `kv` start without loading them. */
export const WORKLOAD_NAMES: readonly string[] = [
  "register",
  "cas",
  "set",
  "counter",
  "lock",
  "bank",
  "unique-index",
  "retry-strong",
  "retry-lww",
  "retry-siblings",
  "churn",
  "sessions",
  "set-in-a-key",
  "counter-in-a-key",
  "siblings",
];

/** Other names of some workloads. */
export const WORKLOAD_ALIASES: ReadonlyMap<string, string> = new Map([
  ["cas-register", "cas"],
  ["atomic-counter", "counter"],
]);
