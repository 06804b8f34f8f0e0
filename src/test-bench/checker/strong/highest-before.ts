import { countLeading } from "../../../core/binary-search.ts";

/** Finds the highest of the items whose position is below `limit`. */
export type HighestBefore<T> = (limit: number) => T | undefined;

/** Prefix maxima with a binary search, so that a checker need not compare operations pairwise. */
export function highestBefore<T>(
  items: readonly T[],
  { position, height }: { position: (item: T) => number; height: (item: T) => number },
): HighestBefore<T> {
  const records: T[] = [];
  for (const item of items.toSorted((a, b) => position(a) - position(b))) {
    const last = records.at(-1);
    if (last === undefined || height(item) > height(last)) records.push(item);
  }
  const positions = records.map(position);
  return (limit) => records[countLeading(positions, (at) => at < limit) - 1];
}
