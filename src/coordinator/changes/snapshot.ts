import { logsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { SnapshotProgress, ChangeCursor } from "../../core/changes/change-cursor.ts";
import { uncoveredPartitions } from "../../core/changes/coverage.ts";
import { mergedOf, type ReplicaVersions } from "../../core/changes/replica-versions.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import { LIST_ENTRIES_MAX, mergePages, type OrderedPage } from "../../core/listing/merge-pages.ts";
import { replicaGroups, type ReplicaGroup } from "../../core/listing/replica-groups.ts";
import type { LogPosition, LogResponse } from "../../core/messages/changes.ts";
import type { ListResponse } from "../../core/messages/list.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { recordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { isLive } from "../../core/version/view.ts";
import { queryLogs, queryMembers, isLogStarting } from "./query-members.ts";
import {
  partitionsLostWith,
  type ChangesModules,
  type ChangesPlan,
  type PageAttempt,
} from "./plan.ts";
import { coverageOf, requestLogs } from "./read-logs.ts";
import { readsUntil, resolveChanges } from "./resolve-changes.ts";
import { bucketWatermark, hidesExpiredLease } from "../../core/mirror/mirror.ts";
import { assert } from "../../core/assert.ts";

// The snapshot of a change feed lists all keys of the bucket in order. A subscriber gets one when it starts, and when
// too few change logs reach back to its cursor. The cursor takes the members' log positions before the first key is
// listed, so whatever changes during the snapshot is delivered from the logs afterwards.
//
// Invariant: a member stays in the cursor only if it has responded for every page, because its position claims that the
// subscriber has everything that the member stored before it. The feed later reads any quorum of the logs. For example:
//
// 1. A write of k reaches only n3. The positions are taken, so n3's is already past k.
// 2. k's page is built from n1 and n2, and lacks the write.
// 3. The write reaches n2, and is acknowledged.
// 4. If n3 kept its position, the logs of n1 and n3 would form a quorum in which k never appears.

/**
 * Minimum entries requested per replica group, which is a set of partitions that have the same replicas. Keys are
 * spread by hash, so a group may have more than average.
 */
const ENTRIES_MIN = 16;
/** How often one page may query a replica group again, for a longer run of keys. */
const REQUERIES_MAX = 4;
/**
 * A long wait for stragglers, because a member that misses a page loses its position. After the snapshot its log is
 * read from the cursor's `deliveredUpTo` instead, which delivers some changes twice.
 */
const STRAGGLER_MS = 1_000;

/**
 * A cursor at the end of the members' logs, which yields only future changes.
 *
 * A member without a position starts from the cursor's `deliveredUpTo`, and the cursor expires once tombstones above it
 * may have been collected. A cursor's `since` is the version of the cluster configuration that enabled the feed.
 *
 * @throws KvError `read-unavailable`
 */
export async function logEndCursor(
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<ChangeCursor> {
  const { feed, since, members: nodes, replicasOf, deadline } = plan;
  // A bucket that receives older records from another cluster (`mirror`) has a lower watermark than the cluster.
  // The members lower the `clusterWatermark` of their responses in the same way.
  const ownWatermark = bucketWatermark(plan.mirror, modules.clusterWatermark());
  // Request no entries, only the position at which each member's log ends.
  const request = {
    ...feed,
    since,
    deliveredUpTo: NO_TIMESTAMP,
    entriesMax: 0,
    withMetadata: false,
  };
  const responses = await queryLogs<LogResponse>(
    {
      isRetried: isLogStarting,
      nodes,
      deadline,
      send: (replica, _, onResponse) =>
        replica.log({ ...request, position: "end" }, deadline, onResponse),
      isEnough: (responses) => uncoveredPartitions(replicasOf, coverageOf(responses)).length === 0,
    },
    modules,
  );
  const uncovered = uncoveredPartitions(replicasOf, coverageOf(responses));
  if (uncovered.length > 0) throw tooFew(uncovered.length);
  const watermarks = [...responses.values()].map(({ clusterWatermark }) => clusterWatermark);
  const deliveredUpTo = Math.max(ownWatermark, ...watermarks) as HlcTimestamp;
  const members = new Map<NodeId, LogPosition>();
  // Here `through` is an entry number, not a key. It is valid only in the log of that data directory.
  for (const [node, { directory, through }] of responses) {
    if (through !== undefined) members.set(node, { directory, number: through });
  }
  return { since, deliveredUpTo, members };
}

/**
 * Turns a {@link logEndCursor} into the cursor of a snapshot's first page.
 *
 * All replicas agree up to the GC watermark, so a complete snapshot has delivered everything up to the watermark at its
 * start. That is kept in `snapshot.deliveredUpTo`, and becomes the cursor's `deliveredUpTo` after the last page.
 *
 * @param hasCopy the subscriber already has keys of the bucket, so the snapshot must include tombstones
 */
export function snapshotCursor(
  { since, deliveredUpTo, members }: ChangeCursor,
  { hasCopy }: Pick<SnapshotProgress, "hasCopy">,
): ChangeCursor {
  return {
    since,
    deliveredUpTo: NO_TIMESTAMP,
    members,
    snapshot: { deliveredUpTo, after: undefined, hasCopy },
  };
}

/** Whether the members in the cursor are still enough for every partition. */
export function canContinueSnapshot(
  { members }: ChangeCursor,
  { replicasOf }: ChangesPlan,
): boolean {
  const everywhere = new Set(Array.from({ length: PARTITION_COUNT }, (_, at) => at));
  const coverage = new Map([...members.keys()].map((node) => [node, everywhere] as const));
  return uncoveredPartitions(replicasOf, coverage).length === 0;
}

/**
 * If the members in a snapshot's cursor may be too few, adds those that it lacks, at the position for the snapshot's
 * `deliveredUpTo`. Such a position claims only changes that all replicas have, so the member need not have responded for
 * the earlier pages. Without this, one member that was slow for a page, and another that fails later, would stop the
 * snapshot although a quorum is up.
 */
export async function withSpareMembers(
  cursor: ChangeCursor & { readonly snapshot: SnapshotProgress },
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<typeof cursor> {
  const absent = plan.members.filter((node) => !cursor.members.has(node));
  if (absent.length === 0) return cursor;
  const slow = plan.members.filter((node) => !modules.replicas.isPrompt(node));
  if (partitionsLostWith([...absent, ...slow], plan) === 0) return cursor;
  const start = { deliveredUpTo: cursor.snapshot.deliveredUpTo, members: cursor.members };
  const wanted = { entriesMax: 0, withMetadata: false, isEnough: () => true };
  const logs = await requestLogs(start, plan, modules, wanted);
  // The logs could not continue after the snapshot, so it has to start again anyway.
  if (uncoveredPartitions(plan.replicasOf, coverageOf(logs)).length > 0) return cursor;
  const members = new Map(cursor.members);
  for (const [node, { directory, through: number }] of logs) {
    if (number !== undefined) members.getOrInsert(node, { directory, number });
  }
  return { ...cursor, members };
}

/**
 * The next page of a snapshot. Each key is requested from all of its replicas in the cursor; a member that
 * fails is dropped from the cursor.
 *
 * @returns no `page` if too few of the cursor's members have responded for some partition
 * @throws KvError the error of a key that could not be read
 */
export async function snapshotPage(
  cursor: ChangeCursor & { readonly snapshot: SnapshotProgress },
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<PageAttempt> {
  const { snapshot, since } = cursor;
  const { bucket, partitionSegments } = plan.feed;
  const { replicasOf, limit, mirror } = plan;
  const replicasInCursor = (partition: number): readonly NodeId[] =>
    replicasOf(partition).list.filter((node) => cursor.members.has(node));
  const groups = replicaGroups(replicasInCursor, (partition) => replicasOf(partition).n);
  const pages = await queryGroups(groups, { snapshot, plan }, modules);
  const failed = new Set(pages.flatMap((page) => page.failed));
  const attempt = { queried: [...cursor.members.keys()], unresponsive: [...failed] };
  if (!pages.every(({ hasQuorum }) => hasQuorum)) return { ...attempt, page: undefined };
  const members = new Map([...cursor.members].filter(([node]) => !failed.has(node)));
  const { entries, through } = mergePages(pages);
  const listed = entries.slice(0, limit);
  // Expiry is checked by the latest clock among this node and the replicas, within the allowed clock skew.
  const now = modules.timestamps.latest(
    Math.max(...pages.map(({ clock }) => clock)) as HlcTimestamp,
  );
  const replicaVersions = listed.flatMap(({ key, values }) =>
    values.map((records): ReplicaVersions => ({
      key: recordKey(bucket, key, partitionSegments),
      records,
    })),
  );
  // A subscriber without a copy does not need deleted or expired keys. A lease is live until its tombstone is written.
  // A read-only mirror cannot write that, so there an expired lease is hidden too.
  const isWanted = (versions: ReplicaVersions): boolean => {
    const merged = mergedOf(versions);
    if (snapshot.hasCopy) return true;
    return merged !== undefined && isLive(merged, now) && !hidesExpiredLease(mirror, merged, now);
  };
  const { changes: resolved, unresolved } = await resolveChanges(
    replicaVersions.filter(isWanted),
    { replicasOf, now, mirror, until: readsUntil(plan.deadline, modules.clock) },
    modules.readAndRepair,
  );
  const [failure] = unresolved.values();
  if (failure !== undefined) throw failure;
  const changes = await plan.addValues(resolved);
  // After an empty page, `after` would be undefined, which ends the snapshot and skips the remaining keys.
  assert(changes.length > 0 || resolved.length === 0, "a page has room for its first change");
  // The next page starts after the earliest of three cuts: the end of the shortest response (undefined if all have
  // reached the last key), `limit`, and the size of the values.
  let after = through;
  if (listed.length < entries.length) after = listed.at(-1)?.key;
  if (changes.length < resolved.length) after = changes.at(-1)?.key;
  const isLastPage = after === undefined;
  const page = {
    changes,
    cursor: isLastPage
      ? { since, deliveredUpTo: snapshot.deliveredUpTo, members }
      : { ...cursor, members, snapshot: { ...snapshot, after } },
    isCurrent: false,
  };
  return { ...attempt, page };
}

/**
 * The next keys of the partitions that share their replicas, each with the metadata from every replica that responded.
 */
interface GroupPage extends OrderedPage<readonly (KvRecord | undefined)[]> {
  readonly clock: HlcTimestamp;
  readonly hasQuorum: boolean;
  readonly failed: readonly NodeId[];
}

interface SnapshotQuery {
  readonly snapshot: SnapshotProgress;
  readonly plan: ChangesPlan;
}

/** Requests the next keys from each replica group, in proportion to its number of partitions. */
async function queryGroups(
  groups: readonly ReplicaGroup[],
  query: SnapshotQuery,
  modules: ChangesModules,
): Promise<readonly GroupPage[]> {
  const { feed, limit } = query.plan;
  const pages = await Promise.all(
    groups.map((group) => {
      // Half more than the group's average share, because the merged page ends where the shortest response ends.
      const wanted = Math.ceil((1.5 * limit * group.partitions.length) / PARTITION_COUNT);
      return queryGroup(group, { ...query, wanted }, modules);
    }),
  );
  // With `partitionSegments`, only a key's first segments (its partition key) decide where it is stored.
  if (feed.partitionSegments === undefined || groups.length === 1) return pages;
  // All keys with one partition key are in the same group. The merged page ends where the shortest response ends, so a
  // long run of such keys would make every page short. Query that group again for a full page.
  for (let count = 0; count < REQUERIES_MAX; count++) {
    const { entries, through } = mergePages(pages);
    const at = pages.findIndex((page) => !page.ended && page.through === through);
    const group = groups[at];
    // Stop if no group limits the page any more, or the page is at least half full.
    if (group === undefined || 2 * entries.length >= limit) break;
    // A group with an unresponsive member gets only the first requery. Each one waits for that member again, and more
    // could use up the page's time.
    if (pages[at]?.failed.length !== 0 && count > 0) break;
    const longer = await queryGroup(group, { ...query, wanted: limit }, modules);
    if (!longer.hasQuorum) break;
    pages[at] = longer;
  }
  return pages;
}

async function queryGroup(
  { replicas: nodes, partitions }: ReplicaGroup,
  { snapshot, plan, wanted }: SnapshotQuery & { readonly wanted: number },
  modules: ChangesModules,
): Promise<GroupPage> {
  const { deadline, feed, replicasOf } = plan;
  const entriesMax = Math.min(LIST_ENTRIES_MAX, Math.max(ENTRIES_MIN, wanted));
  const range = { ...feed, after: snapshot.after };
  // Enough to overlap every write quorum. The partitions of a group share their replicas, so any of them will do.
  const needed = logsNeeded(replicasOf(partitions[0] ?? 0));
  const responses = await queryMembers<ListResponse>(
    {
      nodes,
      deadline,
      stragglerMs: STRAGGLER_MS,
      send: (replica, _, onResponse) =>
        replica.list({ range, partitions, entriesMax, withRecent: false }, deadline, onResponse),
      isEnough: ({ size }) => size >= needed,
    },
    modules,
  );
  const { entries, through } = mergePages([...responses.values()]);
  return {
    entries: entries.map(({ key, values }) => ({
      key,
      // One element per response: a replica that did not list the key has no record of it.
      value: Array.from({ length: responses.size }, (_, at) => values[at]),
    })),
    ended: through === undefined,
    through,
    clock: Math.max(...[...responses.values()].map(({ clock }) => clock)) as HlcTimestamp,
    hasQuorum: responses.size >= needed,
    failed: nodes.filter((node) => !responses.has(node)),
  };
}

function tooFew(partitions: number): KvError {
  const detail = `too few replicas responded for ${partitions} of ${PARTITION_COUNT} partitions`;
  return new KvError("read-unavailable", detail);
}
