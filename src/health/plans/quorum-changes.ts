import type { ClusterStatus } from "../../client/calls/cluster-status.ts";

/** Describes each bucket whose new R and W are not safe yet, by its name. `newest` has the latest configuration. */
export function quorumChangeNotes(
  statuses: readonly ClusterStatus[],
  newest: ClusterStatus | undefined,
): ReadonlyMap<string, string> {
  const notes = new Map<string, string>();
  if (newest === undefined) return notes;
  const repairs = statuses.flatMap(({ quorumRepairs = [] }) => quorumRepairs);
  for (const { name, r, w, transition } of newest.buckets) {
    if (transition === undefined) continue;
    const head = `bucket '${name}' is changing to R=${r} W=${w}, and uses R=${transition.r} W=${transition.w}`;
    if (transition.w > w) {
      notes.set(name, `${head} until every node has the new R`);
      continue;
    }
    const { partitions } = newest;
    const { blocker, partitionsLeft = partitions } = repairs.find((it) => it.bucket === name) ?? {};
    const progress = `while the writes made with W=${transition.storedW} are repaired: ${partitions - partitionsLeft} of ${partitions} partitions`;
    const wait = `; waiting because ${blocker}. To cancel, give the previous R and W to \`kv bucket set ${name}\``;
    notes.set(name, `${head} ${progress}${blocker === undefined ? "" : wait}`);
  }
  return notes;
}
