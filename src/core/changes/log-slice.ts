import { latin1Text } from "../encoding/bytes.ts";
import type { NodeId } from "../ids.ts";
import type { LogResponse, LogEntry } from "../messages/changes.ts";

// Decides how much of each member's change log goes into one change feed page. A slice is always a prefix of the
// member's response, because the cursor has one position per member and cannot skip an entry.

/** The part of one member's log that goes into a page. */
export interface LogSlice {
  readonly entries: readonly LogEntry[];
  /** The member's log position after these entries. */
  readonly through: number;
  /** The log has no further entries. */
  readonly ended: boolean;
}

/** Truncates the logs so that together they contain at most `limit` distinct keys. */
export function sliceLogs(
  responses: ReadonlyMap<NodeId, LogResponse>,
  limit: number,
): ReadonlyMap<NodeId, LogSlice> {
  let entriesPerLog = limit;
  for (;;) {
    const slices = new Map<NodeId, LogSlice>();
    const names = new Set<string>();
    for (const [node, { entries, through, ended }] of responses) {
      if (through === undefined) continue;
      const next = entries[entriesPerLog];
      const slice =
        next === undefined
          ? { entries, through, ended }
          : { entries: entries.slice(0, entriesPerLog), through: next.number - 1, ended: false };
      slices.set(node, slice);
      for (const { key } of slice.entries) names.add(latin1Text(key));
    }
    // Always allow one entry per log, or the feed would never advance.
    if (names.size <= limit || entriesPerLog === 1) return slices;
    entriesPerLog = Math.ceil(entriesPerLog / 2);
  }
}

/** Ends the slice before its first entry for any of these keys (as latin1 text), so that the next page has them. */
export function sliceBefore(slice: LogSlice, keys: Pick<ReadonlySet<string>, "has">): LogSlice {
  const at = slice.entries.findIndex(({ key }) => keys.has(latin1Text(key)));
  const first = slice.entries[at];
  if (first === undefined) return slice;
  return { entries: slice.entries.slice(0, at), through: first.number - 1, ended: false };
}
