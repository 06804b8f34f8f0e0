import { latin1Text } from "../encoding/bytes.ts";
import type { NodeId } from "../ids.ts";
import type { LogResponse, LogEntry } from "../messages/changes.ts";

/** The part of one member's log that goes into a page. */
export interface LogShare {
  readonly entries: readonly LogEntry[];
  readonly through: number;
  /** The log has no further entries. */
  readonly ended: boolean;
}

/** Truncates the logs so that together they contain at most `limit` distinct keys. */
export function sharesOf(
  responses: ReadonlyMap<NodeId, LogResponse>,
  limit: number,
): ReadonlyMap<NodeId, LogShare> {
  let each = limit;
  for (;;) {
    const shares = new Map<NodeId, LogShare>();
    const names = new Set<string>();
    for (const [node, { entries, through, ended }] of responses) {
      if (through === undefined) continue;
      const next = entries[each];
      const share =
        next === undefined
          ? { entries, through, ended }
          : { entries: entries.slice(0, each), through: next.number - 1, ended: false };
      shares.set(node, share);
      for (const { key } of share.entries) names.add(latin1Text(key));
    }
    // Always allow one entry per log, or the feed would never advance.
    if (names.size <= limit || each === 1) return shares;
    each = Math.ceil(each / 2);
  }
}

/** Truncates the share before its first entry for any of these keys. */
export function without(share: LogShare, keys: Pick<ReadonlySet<string>, "has">): LogShare {
  const at = share.entries.findIndex(({ key }) => keys.has(latin1Text(key)));
  const first = share.entries[at];
  if (first === undefined) return share;
  return { entries: share.entries.slice(0, at), through: first.number - 1, ended: false };
}
