import type { BucketEffect } from "../../../../health/report.ts";

/** Buckets with the same trouble: so many of their partitions are out of reach. */
export interface Trouble extends Pick<BucketEffect, "unreadable" | "unwritable" | "partitions"> {
  readonly buckets: readonly string[];
}

/** What clients can do right now, at the R and W of each bucket. */
export interface Abilities {
  /** 0 to 1, over the partitions of all buckets: nobody has counted their keys. */
  readonly reads: number;
  readonly writes: number;
  readonly troubles: readonly Trouble[];
}

/**
 * @param isServed whether any node takes requests
 * @returns undefined if it is not known
 */
export function abilitiesOf(
  effects: readonly BucketEffect[],
  isServed: boolean,
): Abilities | undefined {
  if (!isServed) return { reads: 0, writes: 0, troubles: [] };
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
  return {
    reads: 1 - sum.unreadable / sum.partitions,
    writes: 1 - sum.unwritable / sum.partitions,
    troubles: [...troubles.values()].toSorted((a, b) => badness(b) - badness(a)),
  };
}

function badness({ unreadable, unwritable }: Trouble): number {
  return unreadable + unwritable;
}

/** Both as one sentence. */
export function abilitiesText({ reads, writes }: Abilities): string {
  const [read, write] = [howMany(reads), howMany(writes)];
  if (read !== write) return `Clients can read ${read} and write ${write}.`;
  return reads === 0 ? "Clients cannot read or write." : `Clients can read and write ${read}.`;
}

function howMany(share: number): string {
  if (share === 1) return "all keys";
  return share === 0 ? "no keys" : "only some keys";
}
