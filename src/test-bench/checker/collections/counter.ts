import { countersOf, quorumsOverlap, type CompletedRead } from "../indexed/collection-history.ts";
import type { Addition } from "../collection-operation.ts";
import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { countAmounts, SubsetSums } from "../searches/subset-sums.ts";
import { wording } from "../wording.ts";

/** The step limit for one read. It suffices for any 16 uncertain additions, and for far more of small amounts. */
const STEPS_MAX = 200_000;

/**
 * Every read of a counter returns the sum of all additions that were acknowledged before it was
 * called, and of some of the others that were called before it ended. A `not-applied` addition never
 * counts, and any other counts at most once, however many attempts it took. So a read after all
 * responses is exact, except for the additions of unknown outcome.
 *
 * If the quorums of a read and an earlier addition need not overlap, that addition may or may not count. If the
 * search for the additions that a read includes reaches its step limit, the verdict is `unknown`.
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
  if (value >= least && value <= most) {
    const sums = new SubsetSums(STEPS_MAX);
    if (sums.remainders(countAmounts(pending), value - certain).next().done !== true) return;
    if (sums.hasGivenUp) return evidence.undecided();
  }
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
