import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { checkReadOrder } from "../searches/read-order.ts";

/**
 * Monotonic reads, the second session guarantee: a process never reads an older version than before. This is what
 * `monotonicReads` checks for the gets of all processes together.
 */
export function sessionMonotonicReads(history: History): Finding {
  const evidence = new Evidence("session-monotonic-reads");
  for (const { key, sessions } of indexed(history).keys.values()) {
    for (const { reads, readsByEnd } of sessions) {
      if (reads.length > 1) checkReadOrder({ key, byCall: reads, byEnd: readsByEnd }, evidence);
    }
  }
  return evidence.finding();
}
