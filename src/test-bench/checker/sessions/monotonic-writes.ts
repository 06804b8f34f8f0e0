import { Evidence } from "../evidence.ts";
import { checkDependentWrites } from "../searches/dependent-writes.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";

/**
 * Monotonic writes, the third session guarantee: a process's write to a key is newer than its own earlier
 * acknowledged writes to that key. (`writeOrder` checks the same across all processes, from timestamps
 * and final records; this checker also uses the results of gets.)
 */
export function monotonicWrites(history: History): Finding {
  const evidence = new Evidence("monotonic-writes");
  for (const key of indexed(history).keys.values()) {
    for (const { acknowledgements, wrote } of key.sessions) {
      const known = acknowledgements.map((ack) => ({ ...ack, reach: ack.by.w }));
      checkDependentWrites(key, { known, wrote }, evidence);
    }
  }
  return evidence.finding();
}
