/** What `npm run bench -- k6` and `k6 run -e NAME=value` may set. */
const { KV_URL = "", KV_RATE = "", KV_SECONDS = "", KV_P99_MS = "" } = __ENV;

/** Nodes or proxies, separated by commas; a retry goes to another one. */
export const URLS: readonly string[] = (KV_URL || "http://127.0.0.1:7080").split(",");
/** Iterations per second of a steady load. */
export const RATE = Number(KV_RATE || "200");
export const SECONDS = Number(KV_SECONDS || "30");

/** A fraction of the run's duration, at least one second. */
export function seconds(share: number): string {
  return `${Math.max(1, Math.round(SECONDS * share))}s`;
}

/** The limit on p99 latency, in milliseconds. With few requests, p99 is the slowest one. */
export const P99_MS = Number(KV_P99_MS || 1_000);
