import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { missedWrites } from "../searches/missed-writes.ts";
import { wording } from "../wording.ts";

/**
 * The first of the four session guarantees (Terry et al., "Session guarantees for weakly consistent replicated
 * data", PDIS 1994); a session is a process. A get returns nothing older than the writes of its own process
 * that were acknowledged before. `regular` defines "older" and the quorums for which this is guaranteed. It checks each
 * get against the writes of all clients; this checker shows how often a single process would notice a violation.
 */
export function readYourWrites(history: History): Finding {
  const evidence = new Evidence("read-your-writes");
  for (const key of indexed(history).keys.values()) {
    for (const { reads, acknowledgements } of key.sessions) {
      if (acknowledgements.length === 0) continue;
      evidence.examine(reads.length);
      for (const { read, write } of missedWrites(reads, acknowledgements)) {
        const { operation, version } = read;
        evidence.violation(
          key.key,
          [version.ackedBy, write.by, operation],
          () =>
            `${wording(operation)} does not show what its own process had written before: ` +
            `${wording(write.by)}.`,
        );
      }
    }
  }
  return evidence.finding();
}
