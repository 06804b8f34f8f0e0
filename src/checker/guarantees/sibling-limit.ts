import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";

/**
 * Each replica stops minting at `siblingsMax` siblings of its own, so a key never has more than N
 * times as many. It has more than `siblingsMax` only if a replica minted before it had heard of a
 * write that another one had minted. Siblings with a time to live may have expired by the clock of the replica
 * that minted the next, so they do not count here.
 */
export function siblingLimit(history: History): Finding {
  const evidence = new Evidence("sibling-bound");
  for (const key of indexed(history).siblings) {
    for (const { operation, siblings } of key.gets) {
      if (operation?.causality === undefined) continue;
      evidence.examine();
      const most = operation.n * operation.causality.siblingsMax;
      const count = siblings.filter(({ expiresAt }) => expiresAt === undefined).length;
      if (count <= most) continue;
      evidence.violation(
        key.key,
        [operation],
        () =>
          `The get [${operation.call}, ${operation.end}] shows ${count} siblings, more than the limit of ${most}.`,
      );
    }
  }
  return evidence.finding();
}
