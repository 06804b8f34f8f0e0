import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { byName } from "../format.ts";

/** The maximum number of buckets on a page. A cluster can have up to 4,096. */
export const SHOWN_MAX = 100;

/**
 * Returns the buckets whose name or mode matches every word of the search, sorted by name. Names that start with the
 * first word come first.
 */
export function found(buckets: readonly Bucket[], search: string): readonly Bucket[] {
  const words = search
    .toLowerCase()
    .split(/\s+/)
    .filter((word) => word !== "");
  const begins = ({ name }: Bucket): number =>
    Number(words[0] !== undefined && name.startsWith(words[0]));
  return buckets
    .filter(({ mode, name }) => words.every((word) => name.includes(word) || mode === word))
    .toSorted((a, b) => begins(b) - begins(a) || byName(a.name, b.name));
}
