import type { BucketEffect } from "../../../../health/report.ts";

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
}

/**
 * @param isServed whether any node accepts requests
 * @returns undefined if the availability is unknown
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

/** Describes read and write availability in one sentence. */
export function abilitiesText({ reads, writes }: Abilities): string {
  const [read, write] = [howMany(reads), howMany(writes)];
  if (read !== write) return `Clients can read ${read} and write ${write}.`;
  return reads === 0 ? "Clients cannot read or write." : `Clients can read and write ${read}.`;
}

function howMany(share: number): string {
  if (share === 1) return "all keys";
  return share === 0 ? "no keys" : "only some keys";
}
