import { percentOf, type ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { behind, fold, type KeyRow } from "./folding.ts";
import type { RowCollector } from "./listing.ts";
import { separatorOf, type Separator } from "./separator.ts";

/**
 * The longest prefix that can be skipped. The request URL contains both `prefix` and `from`, so both must be short
 * enough.
 */
const SKIP_LENGTH_MAX = 1_200;

/**
 * Collects the direct children of a folder, and skips the rest of a large subfolder.
 *
 * @param separator undefined detects the separator from the first keys
 */
export function inFolder(prefix: ByteText, separator: Separator | undefined): RowCollector {
  let chosen = separator;
  return {
    collect: (rows, keys) => {
      if (keys.length === 0) return rows;
      chosen ??= separatorOf(prefix, keys);
      return fold(rows, keys, { prefix, separator: chosen });
    },
    skip: (rows, { keys }) => {
      const last = rows.at(-1);
      // Do not skip a small subfolder: the next page contains its rest and further keys.
      if (last?.kind !== "folder" || last.keys * 2 < keys.length) return undefined;
      if (percentOf(last.prefix).length > SKIP_LENGTH_MAX) return undefined;
      return {
        rows: [...rows.slice(0, -1), { ...last, hasMore: true }],
        from: behind(last.prefix),
      };
    },
  };
}

const rowOf = (key: ByteText): KeyRow => ({ kind: "key", key });

/** Collects all keys as a flat list. */
export const each: RowCollector = {
  collect: (rows, keys) => [...rows, ...keys.map(rowOf)],
};

/**
 * Collects the keys whose name within the folder contains the text, ignoring case, except for those that start with it.
 */
export function containing(text: string, { in: folder }: { readonly in: ByteText }): RowCollector {
  const wanted = text.toLowerCase();
  return {
    collect: (rows, keys) => [
      ...rows,
      ...keys
        .filter((key) => {
          const name = labelOf(key.slice(folder.length));
          return !name.startsWith(text) && name.toLowerCase().includes(wanted);
        })
        .map(rowOf),
    ],
  };
}
