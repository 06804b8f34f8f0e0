import type { Sibling } from "./sibling.ts";
import type { ActorEntry } from "../../causal/vector-clock.ts";

/**
 * Removes dead (deleted or expired) versions from the entries of a `siblings` record, as if a write had superseded them
 * without adding a version. Each entry has the versions of one actor, oldest first.
 *
 * Discarding is recorded as a single timestamp per actor (`ActorEntry.discarded`), which covers all of that actor's
 * earlier versions. So only the dead versions at the start of an entry can be discarded. If A at 10 is live and B at 11
 * has expired, discarding up to 11 would destroy A on every replica. B then stays, without its value.
 *
 * No version that this replica has yet to see is discarded: a replica that has a version of an actor has, or has
 * discarded, all earlier ones.
 */
export function withoutDead(
  entries: readonly ActorEntry[],
  isDead: (sibling: Sibling) => boolean,
): readonly ActorEntry[] {
  return entries.map((entry) => {
    if (!entry.siblings.some(isDead)) return entry;
    const firstLive = entry.siblings.findIndex((sibling) => !isDead(sibling));
    const discarded = firstLive < 0 ? entry.siblings : entry.siblings.slice(0, firstLive);
    const kept = entry.siblings.slice(discarded.length);
    return {
      actor: entry.actor,
      discarded: discarded.at(-1)?.timestamp ?? entry.discarded,
      siblings: kept.map((sibling) => (isDead(sibling) ? sibling.asTombstone : sibling)),
    };
  });
}
