import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { checkReadOrder } from "../searches/read-order.ts";

/**
 * Monotonic reads, across all clients: if one get of a key ended before another was called, the later one does
 * not return an older version. Which version is older is decided
 *
 * - by timestamps, where responses had them, for any two gets with R + R' > N;
 * - by real time, among gets with R > N/2: a version is older if it was acknowledged before the write of the
 *   other was called. It is also a violation if no order of the versions explains all gets, as in v, z, v, or
 *   a version and then nothing. This finds new-then-old reads of unacknowledged writes even without timestamps.
 *
 * Versions written with `async` durability do not count as seen, because a power loss can lose them.
 */
export function monotonicReads(history: History): Finding {
  const evidence = new Evidence("monotonic-reads");
  for (const key of indexed(history).keys.values()) {
    checkReadOrder({ key: key.key, byCall: key.readsByCall, byEnd: key.readsByEnd }, evidence);
  }
  return evidence.finding();
}
