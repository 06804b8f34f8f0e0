import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { ChangesPage } from "./plan.ts";

/**
 * A subscriber's part of a log page that was read from an earlier cursor than its own (`isAtOrBefore`). It gets the keys
 * that have an entry after its own positions, and no position moves back.
 *
 * A log names a key once, at its first entry, so this goes by the key's last entry (`LogEntry.last`). Say that k was
 * logged at 5 and at 20, the page starts at 0, and the subscriber is at 10. By the first entry it would seem to have k
 * already, and its cursor would pass entry 20 without the change.
 *
 * @returns undefined if the page is of no use to this subscriber
 */
export function partOfPage(page: ChangesPage, own: ChangeCursor): ChangesPage | undefined {
  const { slices, backlog, cursor, isCurrent } = page;
  if (backlog !== undefined) {
    const isBehind = backlog.some(
      ([node, number]) => (own.members.get(node)?.number ?? 0) < number,
    );
    return isBehind ? { changes: [], cursor: own, isCurrent: false } : undefined;
  }
  // The logs could not serve the earlier cursor, and this is a snapshot or a partial page.
  if (slices === undefined) return undefined;

  const members = new Map(cursor.members);
  let hasAdvanced = false;
  for (const [node, position] of own.members) {
    const reached = members.get(node);
    // The log does not reach back to the earlier cursor, but may to this one.
    if (reached === undefined) return undefined;
    if (reached.directory !== position.directory || reached.number > position.number) {
      hasAdvanced = true;
      continue;
    }
    const slice = slices.get(node);
    // A position beyond the end of the log is invalid. The member decides where such a subscriber resumes.
    if (slice?.ended === true && slice.through < position.number) return undefined;
    members.set(node, position);
  }
  if (!hasAdvanced && !isCurrent) return undefined;

  const lacking = new Set<string>();
  for (const [node, { entries }] of slices) {
    const position = own.members.get(node);
    const isSameLog = position?.directory === cursor.members.get(node)?.directory;
    const received = isSameLog ? (position?.number ?? 0) : 0;
    for (const { key, last = Infinity } of entries)
      if (last > received) lacking.add(latin1Text(key));
  }
  const deliveredUpTo = Math.max(cursor.deliveredUpTo, own.deliveredUpTo) as HlcTimestamp;
  return {
    changes: page.changes.filter(({ key }) => lacking.has(latin1Text(key))),
    cursor: { since: cursor.since, deliveredUpTo, members },
    isCurrent,
  };
}
