import { Evidence } from "../evidence.ts";
import { checkDependentWrites } from "../searches/dependent-writes.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";

/**
 * The fourth session guarantee: what a process writes to a key is newer than what it had read there,
 * whether or not that was acknowledged. A get writes back what it returns, so R replicas hold it
 * once the get has ended, and the learn round of the write meets one of them if R ≥ N + 1 − L.
 */
export function writesFollowReads(history: History): Finding {
  const evidence = new Evidence("writes-follow-reads");
  for (const key of indexed(history).keys.values()) {
    for (const { readsByEnd, wrote } of key.sessions) {
      const known = readsByEnd.map(({ version, operation }) => ({
        version,
        by: operation,
        reach: operation.r,
      }));
      checkDependentWrites(key, { known, wrote }, evidence);
    }
  }
  return evidence.finding();
}
