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
  let slices = firstEntries(responses, entriesPerLog);
  // Always allow one entry per log, or the feed would never advance.
  while (distinctKeys(slices) > limit && entriesPerLog !== 1) {
    entriesPerLog = Math.ceil(entriesPerLog / 2);
    slices = firstEntries(responses, entriesPerLog);
  }
  return slices;
}

function firstEntries(
  responses: ReadonlyMap<NodeId, LogResponse>,
  count: number,
): ReadonlyMap<NodeId, LogSlice> {
  const slices = new Map<NodeId, LogSlice>();
  for (const [node, { entries, through, ended }] of responses) {
    if (through !== undefined) slices.set(node, truncated({ entries, through, ended }, count));
  }
  return slices;
}

function distinctKeys(slices: ReadonlyMap<NodeId, LogSlice>): number {
  const keys = new Set<string>();
  for (const { entries } of slices.values()) {
    for (const { key } of entries) keys.add(latin1Text(key));
  }
  return keys.size;
}

/** Ends the slice before its first entry for any of these keys (as latin1 text), so that the next page has them. */
export function sliceBefore(slice: LogSlice, keys: Pick<ReadonlySet<string>, "has">): LogSlice {
  const at = slice.entries.findIndex(({ key }) => keys.has(latin1Text(key)));
  return at < 0 ? slice : truncated(slice, at);
}

/** The slice with at most `count` entries. Its position is then just before the first entry that is left out. */
function truncated(slice: LogSlice, count: number): LogSlice {
  const next = slice.entries[count];
  if (next === undefined) return slice;
  return { entries: slice.entries.slice(0, count), through: next.number - 1, ended: false };
}
