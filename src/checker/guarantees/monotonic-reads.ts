import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { checkReadOrder } from "../searches/read-order.ts";

/**
 * Reads never go back: if one get of a key ended before another was called, by whatever clients, the later one does
 * not return an older version. Which version is older is told
 *
 * - by stamps, where the API told them, for any two gets with R + R' > N;
 * - by times, among gets with R > N/2: a version is older if it had been acknowledged before the write of the
 *   other was called. It is also a violation if no order of the versions explains all gets, as in v, z, v, or
 *   a version and then nothing. So new-then-old reads of unacknowledged writes are found without stamps, too.
 *
 * Versions whose write renounced durability do not count as seen, because power loss may take them.
 */
export function monotonicReads(history: History): Finding {
  const evidence = new Evidence("monotonic-reads");
  for (const key of indexed(history).keys.values()) {
    checkReadOrder({ key: key.key, byCall: key.readsByCall, byEnd: key.readsByEnd }, evidence);
  }
  return evidence.finding();
}
