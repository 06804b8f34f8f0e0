import { compareBytes, latin1Text } from "../encoding/bytes.ts";
import type { Key } from "../ids.ts";
import type { KeyOrder } from "./key-range.ts";
import {
  LIST_ENTRIES_MAX,
  mergePages,
  upTo,
  type MergedPages,
  type OrderedPage,
} from "./merge-pages.ts";

interface MergedLive<T> extends MergedPages<T> {
  /** Keys that only some replicas list as live. The others may be missing the key, or may have a tombstone for it. */
  readonly disputed: readonly Key[];
}

/**
 * Merges pages in which R replicas list only their live keys, all evaluated at the same timestamp. The result is as
 * complete as with full listings:
 * - A key that no replica lists is deleted, expired or unknown on each. Merging adds no versions and expiry is
 *   permanent, so the merged record is not live either and need not be fetched.
 * - A key that all replicas list comes with all of their records.
 * - Any other key is disputed, and its records are then requested from a quorum.
 *
 * The pages may end at different keys; only keys covered by all of them count.
 */
export function mergeLive<T>(
  pages: readonly OrderedPage<T>[],
  order: KeyOrder = compareBytes,
): MergedLive<T> {
  const { entries, through } = mergePages(pages, order);
  const disputed = entries
    .filter(({ values }) => values.length < pages.length)
    .map(({ key }) => key);
  if (disputed.length <= LIST_ENTRIES_MAX) return { entries, through, disputed };
  // One request cannot look up more keys than this, so the page ends with the last of them.
  const requested = disputed.slice(0, LIST_ENTRIES_MAX);
  const end = requested.at(-1);
  return { entries: upTo(entries, end, order), through: end, disputed: requested };
}

/** Resolves the disputed keys with a quorum's records for them, which replace the older ones from the listing. */
export function resolveDisputed<T>(
  { entries, through, disputed }: MergedLive<T>,
  lookedUp: MergedPages<T>,
  order: KeyOrder = compareBytes,
): MergedPages<T> {
  const stored = new Map(lookedUp.entries.map(({ key, values }) => [latin1Text(key), values]));
  const requested = new Set(disputed.map(latin1Text));
  // A disputed key that the look-up did not find has no record on that quorum.
  const cleared = entries.flatMap(({ key, values }) => {
    const id = latin1Text(key);
    if (!requested.has(id)) return [{ key, values }];
    const records = stored.get(id);
    return records === undefined ? [] : [{ key, values: records }];
  });
  const end = earlierEnd(through, lookedUp.through, order);
  return { entries: upTo(cleared, end, order), through: end };
}

/** The earlier of two page ends, where undefined is after all keys. */
function earlierEnd(a: Key | undefined, b: Key | undefined, order: KeyOrder): Key | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return order(a, b) < 0 ? a : b;
}
