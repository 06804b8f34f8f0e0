import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";

/**
 * Each replica stops creating versions at `siblingsMax` siblings, so a key never has more than N times as many. It
 * exceeds `siblingsMax` only if a replica created a version before it received one that another replica had created.
 * Siblings with a TTL are not counted, because they may have expired on the clock of the replica that created the
 * next version.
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
