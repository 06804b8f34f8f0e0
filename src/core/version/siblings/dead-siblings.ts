import type { Sibling } from "./sibling.ts";
import type { ActorEntry } from "./siblings-record.ts";

/**
 * Removes dead (deleted or expired) versions, as if a write had superseded them without adding a version. This is
 * always safe: a replica that has a version of an actor has, or has discarded, all earlier ones, so no unseen version
 * is discarded.
 *
 * Discarding is recorded as a single timestamp per actor (`ActorEntry.discarded`), which covers all of that actor's
 * earlier versions. So a dead version cannot be discarded while an older version of its actor is live. It then stays,
 * without its value.
 */
export function withoutDead(
  entries: readonly ActorEntry[],
  isDead: (sibling: Sibling) => boolean,
): readonly ActorEntry[] {
  return entries.map((entry) => {
    if (!entry.siblings.some(isDead)) return entry;
    const firstLeft = entry.siblings.findIndex((sibling) => !isDead(sibling));
    const gone = firstLeft < 0 ? entry.siblings : entry.siblings.slice(0, firstLeft);
    const left = entry.siblings.slice(gone.length);
    return {
      actor: entry.actor,
      discarded: gone.at(-1)?.timestamp ?? entry.discarded,
      siblings: left.map((sibling) => (isDead(sibling) ? sibling.asTombstone : sibling)),
    };
  });
}
