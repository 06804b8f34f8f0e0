import { Evidence } from "../evidence.ts";
import { checkDependentWrites } from "../searches/dependent-writes.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";

/**
 * Writes follow reads, the fourth session guarantee: a process's write to a key is newer than any version that it has
 * read there, acknowledged or not. Read repair leaves the returned version on R replicas by the time the get ends,
 * and the write's timestamp query, to L replicas, reaches one of them if R ≥ N + 1 − L.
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
