import { latin1Text } from "../encoding/bytes.ts";
import type { NodeId } from "../ids.ts";
import type { LogResponse, LogEntry } from "../messages/changes.ts";

/** What can be told of one member's log in an answer. */
export interface LogShare {
  readonly entries: readonly LogEntry[];
  readonly through: number;
  /** Nothing of the log follows. */
  readonly ended: boolean;
}

/** As many entries of each log as name no more than `limit` keys together. */
export function sharesOf(
  answers: ReadonlyMap<NodeId, LogResponse>,
  limit: number,
): ReadonlyMap<NodeId, LogShare> {
  let each = limit;
  for (;;) {
    const shares = new Map<NodeId, LogShare>();
    const names = new Set<string>();
    for (const [node, { entries, through, ended }] of answers) {
      if (through === undefined) continue;
      const next = entries[each];
      const share =
        next === undefined
          ? { entries, through, ended }
          : { entries: entries.slice(0, each), through: next.number - 1, ended: false };
      shares.set(node, share);
      for (const { key } of share.entries) names.add(latin1Text(key));
    }
    // One entry of each log always fits, or nobody would ever hear of them.
    if (names.size <= limit || each === 1) return shares;
    each = Math.ceil(each / 2);
  }
}

/** The share as far as it names none of these keys. */
export function without(share: LogShare, keys: ReadonlySet<string>): LogShare {
  const at = share.entries.findIndex(({ key }) => keys.has(latin1Text(key)));
  const first = share.entries[at];
  if (first === undefined) return share;
  return { entries: share.entries.slice(0, at), through: first.number - 1, ended: false };
}
