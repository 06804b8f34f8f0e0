import { mergedContentOf, type StoredValues } from "../../client/crdt/read.ts";

/** The content of a set, as an array, or of a map of counts, as an object. undefined for any other value. */
export function mergedJson(stored: StoredValues): object | undefined {
  const merged = mergedContentOf(stored);
  if (merged === undefined) return undefined;
  return merged.type === "set" ? [...merged.counts.keys()] : Object.fromEntries(merged.counts);
}
