import { countersOf, quorumsOverlap, type CompletedRead } from "../indexed/collection-history.ts";
import type { Addition } from "../collection-operation.ts";
import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { wording } from "../wording.ts";

/**
 * Above this many uncertain additions, a read is checked only against the lower and upper bound of the sum,
 * because enumerating all subsets is exponential.
 */
export const PENDING_MAX = 12;

/**
 * Every read of a counter returns the sum of all additions that were acknowledged before it was
 * called, and of some of the others that were called before it ended. A `not-applied` addition never
 * counts, and any other counts at most once, however many attempts it took. So a read after all
 * responses is exact, except for the additions of unknown outcome.
 *
 * If the quorums of a read and an earlier addition need not overlap, that addition may or may not count.
 */
export function counter(history: History): Finding {
  const evidence = new Evidence("counter");
  for (const { key, additions, reads } of countersOf(indexed(history).collections)) {
    const effective = additions.filter(({ outcome }) => outcome !== "not-applied");
    evidence.examine(reads.length);
    for (const read of reads) checkRead(key, { read, effective, evidence });
  }
  return evidence.finding();
}

interface Amount extends Addition {
  readonly value: number;
}

function checkRead(
  key: string,
  {
    read: { operation, value },
    effective,
    evidence,
  }: { read: CompletedRead<number>; effective: readonly Amount[]; evidence: Evidence },
): void {
  let certain = 0;
  const pending: number[] = [];
  for (const addition of effective) {
    if (addition.call > (operation.end ?? Infinity)) break;
    const counts =
      addition.outcome === "ok" &&
      (addition.end ?? Infinity) < operation.call &&
      quorumsOverlap(operation, addition) !== false;
    if (counts) certain += addition.value;
    else pending.push(addition.value);
  }
  const [least, most] = bounds(certain, pending);
  if (value >= least && value <= most && isSum(value - certain, pending)) return;
  evidence.violation(
    key,
    [operation],
    () =>
      `${wording(operation)}: the additions acknowledged before it sum to ${certain}; with those that may or ` +
      `may not count, the sum must be between ${least} and ${most}.`,
  );
}

function bounds(certain: number, pending: readonly number[]): readonly [number, number] {
  const sum = (amounts: readonly number[]): number => amounts.reduce((a, b) => a + b, 0);
  return [
    certain + sum(pending.filter((it) => it < 0)),
    certain + sum(pending.filter((it) => it > 0)),
  ];
}

/** Whether some of the amounts add up to `total`, which lies within their bounds. */
function isSum(total: number, amounts: readonly number[]): boolean {
  if (amounts.every((it) => it === 1) || amounts.length > PENDING_MAX) return true;
  let sums = new Set([0]);
  for (const amount of amounts) sums = new Set([...sums].flatMap((it) => [it, it + amount]));
  return sums.has(total);
}
