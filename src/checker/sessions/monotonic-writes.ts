import { Evidence } from "../evidence.ts";
import { checkDependentWrites } from "../searches/dependent-writes.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";

/**
 * The third session guarantee: what a process writes to a key is newer than its own writes to that
 * key that had been acknowledged before. (`writeOrder` checks the same for all processes, by stamps
 * and by what is held in the end; this checker also looks at what gets return.)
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
