import { exceptionsText } from "../../../../health/limits/restrictions.ts";
import type { BucketEffect, Restriction } from "../../../../health/report.ts";

/** A group of buckets with the same numbers of unavailable partitions. */
export interface Trouble extends Pick<BucketEffect, "unreadable" | "unwritable" | "partitions"> {
  readonly buckets: readonly string[];
}

/** The current read and write availability, at the R and W of each bucket. */
export interface Abilities {
  /** The available share of the partitions of all buckets, from 0 to 1. Key counts are not known. */
  readonly reads: number;
  readonly writes: number;
  readonly troubles: readonly Trouble[];
  /** The availability in one sentence. */
  readonly text: string;
}

/** What a restriction takes from the gauges. A mirror's target is meant to be read-only, so it takes nothing. */
const REJECTED: Readonly<Record<Restriction["cause"], readonly ("reads" | "writes")[]>> = {
  corrupt: ["reads", "writes"],
  "data-lost": ["reads", "writes"],
  "mirror-copying": [],
  "mirror-read-only": [],
  "quota-full": ["writes"],
};

/**
 * @param isServed whether any node accepts requests
 * @returns undefined if the availability is unknown
 */
export function abilitiesOf(
  effects: readonly BucketEffect[],
  isServed: boolean,
  restrictions: readonly Restriction[] = [],
): Abilities | undefined {
  if (!isServed) return { reads: 0, writes: 0, troubles: [], text: abilitiesText(0, 0) };
  const sum = { partitions: 0, unreadable: 0, unwritable: 0 };
  const troubles = new Map<string, Trouble>();
  for (const { bucket, partitions, unreadable, unwritable } of effects) {
    sum.partitions += partitions;
    sum.unreadable += unreadable;
    sum.unwritable += unwritable;
    if (unreadable + unwritable === 0) continue;
    const alike = `${unreadable} ${unwritable}`;
    const buckets = [...(troubles.get(alike)?.buckets ?? []), bucket];
    troubles.set(alike, { buckets, partitions, unreadable, unwritable });
  }
  if (sum.partitions === 0) return undefined;
  const share = (kind: "reads" | "writes", field: "unreadable" | "unwritable"): number => {
    const rejecting = new Set(
      restrictions
        .filter(({ cause }) => REJECTED[cause].includes(kind))
        .map(({ bucket }) => bucket),
    );
    const missing = effects.map((one) => (rejecting.has(one.bucket) ? one.partitions : one[field]));
    return 1 - missing.reduce((all, count) => all + count, 0) / sum.partitions;
  };
  const [reads, writes] = [
    1 - sum.unreadable / sum.partitions,
    1 - sum.unwritable / sum.partitions,
  ];
  return {
    reads: share("reads", "unreadable"),
    writes: share("writes", "unwritable"),
    text: abilitiesText(reads, writes, exceptionsText(restrictions)),
    troubles: [...troubles.values()].toSorted((a, b) => badness(b) - badness(a)),
  };
}

function badness({ unreadable, unwritable }: Trouble): number {
  return unreadable + unwritable;
}

function abilitiesText(reads: number, writes: number, exceptions = ""): string {
  const [read, write] = [howMany(reads), howMany(writes)];
  if (read !== write) return `Clients can read ${read} and write ${write}${exceptions}.`;
  return reads === 0
    ? "Clients cannot read or write."
    : `Clients can read and write ${read}${exceptions}.`;
}

function howMany(share: number): string {
  if (share === 1) return "all keys";
  return share === 0 ? "no keys" : "only some keys";
}
