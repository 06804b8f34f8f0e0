import { logsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { uncoveredPartitions } from "../../core/changes/coverage.ts";
import { sliceBefore, type LogSlice } from "../../core/changes/log-slice.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { hasCode } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { LOG_NAMES_MAX } from "../../core/messages/changes.ts";
import { bucketWatermark } from "../../core/mirror/mirror.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { keyOfRecordKey, recordKey, type RecordKey } from "../../core/record-key.ts";
import type { ChangesModules, ChangesPlan, PageAttempt } from "../changes/plan.ts";
import { coverageOf, positionsAfter, requestLogs } from "../changes/read-logs.ts";
import { logEndCursor } from "../changes/snapshot.ts";
import { deliveredRecords, type Logs } from "./delivered-records.ts";
import { readRecords, type ReplicaRecords } from "./read-records.ts";

/** How long to wait for a slow member. One that is skipped falls behind, and its keys are later sent a second time. */
const STRAGGLER_MS = 1_000;

type KeysByMember = ReadonlyMap<NodeId, ReadonlySet<string>>;

/**
 * Builds a page for the other site of a mirror from the members' change logs, and appends its records to `records`.
 * Unlike `readLogs` for clients, it takes only key names from the logs and then reads the full records. It takes many
 * names at a time, so that a key is sent once although the replicas have logged it at different positions.
 *
 * The cursor is the other site's progress: a position in each member's log. If the logs do not reach back to it, the
 * site needs a snapshot, a scan of the whole bucket. A partition is covered if a quorum of its replicas respond with a
 * log that is complete for it since the cursor.
 *
 * Two quorums apply. `plan.replicasOf`, normally a majority, suffices to send changes. But the page is current only if
 * it has reached the end of the logs of `completeQuorums`, which include every acknowledged write. For example, with
 * N=3, W=1 and n3 down, the changes in the logs of n1 and n2 are still sent. No page is current, because n3 alone may
 * have acknowledged a write.
 *
 * @returns no page if the cursor needs a snapshot, or too few members respond
 * @throws KvError as a read does
 */
export async function readLogRecords(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  completeQuorums: ChangesPlan["replicasOf"],
  records: KeyedRecord[],
  modules: ChangesModules,
): Promise<PageAttempt> {
  const { members: queried, mirror, replicasOf } = plan;
  const watermark = bucketWatermark(mirror, modules.clusterWatermark());
  const responses = await requestNames(cursor, plan, modules);
  const unresponsive = queried.filter((node) => !responses.has(node));
  const coverage = coverageOf(responses);
  const noPage = { page: undefined, queried, unresponsive };
  if (uncoveredPartitions(replicasOf, coverage).length > 0) return noPage;
  const uncovered = uncoveredPartitions(completeQuorums, coverage);
  const hasQuorumResponded = (partition: number): boolean => {
    const replicas = completeQuorums(partition);
    return replicas.list.filter((node) => responses.has(node)).length >= logsNeeded(replicas);
  };
  if (uncovered.length > 0 && uncovered.every(hasQuorumResponded)) {
    // Enough members respond, but their logs do not cover every partition. If they can start a snapshot, the cursor is
    // to blame, and no page from it would ever be current. So return none: the caller's snapshot gives new positions.
    if (await canStartSnapshot(plan, completeQuorums, modules)) return noPage;
  }

  const { consumed, unreadable } = await readEntries(cursor, responses, plan, records, modules);
  // `isAtEnd`: the logs of `replicasOf` have been read to the end. `isCurrent`: so have those of `completeQuorums`.
  const ended = new Map([...coverage].filter(([node]) => consumed.get(node)?.ended === true));
  const isAtEnd = uncoveredPartitions(replicasOf, ended).length === 0;
  const isCurrent = isAtEnd && uncoveredPartitions(completeQuorums, ended).length === 0;
  // At the end but not current: `missingMembers` tells the other site that no more is available for now, and why.
  const missing = uncovered.flatMap((partition) =>
    completeQuorums(partition).list.filter((node) => coverage.get(node)?.has(partition) !== true),
  );
  if (!isCurrent) missing.push(...unreadable);
  const missingMembers = isAtEnd && missing.length > 0 ? [...new Set(missing)] : undefined;
  // All replicas had every write up to `watermark` before the logs were read, so a current page has delivered those.
  const deliveredUpTo =
    isCurrent && watermark > cursor.deliveredUpTo ? watermark : cursor.deliveredUpTo;
  const next = {
    since: plan.since,
    deliveredUpTo,
    members: positionsAfter(cursor, responses, consumed),
  };
  // `changes` is for clients. A mirror gets `records` instead.
  return { page: { changes: [], cursor: next, isCurrent, missingMembers }, queried, unresponsive };
}

/**
 * Appends the next changes to `records` from whichever members respond. This keeps new changes flowing when
 * {@link readLogRecords} cannot: during a snapshot, and while too few members are up.
 *
 * It needs no quorum, because a position says only that this one member's changes up to it have been delivered. It adds
 * no member to the cursor and drops none: a snapshot relies on having read the same members throughout.
 *
 * @throws KvError as a read does
 */
export async function readAvailableLogs(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  records: KeyedRecord[],
  modules: ChangesModules,
): Promise<ChangeCursor> {
  const logs = new Map(await requestNames(cursor, plan, modules, hasAnyLog));
  for (const [node, log] of logs) {
    // The cursor has no position for this data directory. Without `through`, the log's last position, it gets none.
    if (log.directory !== cursor.members.get(node)?.directory)
      logs.set(node, { ...log, through: undefined, entries: [] });
  }
  const { consumed } = await readEntries(cursor, logs, plan, records, modules);
  return {
    ...cursor,
    members: new Map([...cursor.members, ...positionsAfter(cursor, logs, consumed)]),
  };
}

function requestNames(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  modules: ChangesModules,
  isEnough?: (logs: Logs) => boolean,
): Promise<Logs> {
  const { members, mirror, replicasOf } = plan;
  return requestLogs(cursor, plan, modules, {
    // Each key is in N logs, so this yields about `LOG_NAMES_MAX` distinct keys, however many members there are.
    // Partition 0 stands for all, because this needs only an estimate of N.
    entriesMax: Math.ceil(LOG_NAMES_MAX * Math.min(1, replicasOf(0).n / members.length)),
    withMetadata: false,
    // If both sites accept writes, do not send the peer's own changes back to it.
    withoutMirrored: mirror?.role === "two-way",
    isEnough,
    // Wait `STRAGGLER_MS` only if no member is already known to be slow or down.
    ...(members.every((node) => modules.replicas.isPrompt(node)) && { stragglerMs: STRAGGLER_MS }),
  });
}

function hasAnyLog({ size }: Logs): boolean {
  return size > 0;
}

/** Whether a quorum of each partition's replicas has a complete log from now on, as a snapshot needs. */
async function canStartSnapshot(
  plan: ChangesPlan,
  completeQuorums: ChangesPlan["replicasOf"],
  modules: ChangesModules,
): Promise<boolean> {
  try {
    await logEndCursor({ ...plan, replicasOf: completeQuorums }, modules);
    return true;
  } catch (error) {
    if (hasCode(error, "read-unavailable")) return false;
    throw error;
  }
}

/**
 * Reads the records of the logged keys, and appends those that the peer does not have yet.
 *
 * @returns `consumed`: the part of each log that the cursor may pass. It ends before the first key that did not fit
 * into the page, or that this member could not read. `unreadable`: the members that could not read a key.
 */
async function readEntries(
  cursor: ChangeCursor,
  responses: Logs,
  plan: ChangesPlan,
  records: KeyedRecord[],
  modules: ChangesModules,
): Promise<{ consumed: ReadonlyMap<NodeId, LogSlice>; unreadable: Iterable<NodeId> }> {
  // Both hold keys as text: those handed to `readRecords`, in order, and those that each member could not read.
  const requested = new Set<string>();
  const unreadable = new Map<NodeId, Set<string>>();
  const stored = new Map<RecordKey, ReplicaRecords>();
  const onRead = (key: RecordKey, byReplica: ReplicaRecords): void => {
    stored.set(key, byReplica);
  };
  const onUnreadable = (node: NodeId, key: RecordKey): void => {
    unreadable.set(node, (unreadable.get(node) ?? new Set<string>()).add(idOf(key)));
  };
  // The new records are appended first, because the earlier ones count towards the size limit of `readRecords`.
  const earlier = records.length;
  const count = await readRecords(
    interleavedKeys(responses, plan, { requested, unreadable }),
    { ...plan, queried: [...responses.keys()], onRead, onUnreadable },
    records,
    modules,
  );
  let candidates = records.splice(earlier);

  // `readRecords` may take more keys from the generator than it reads. It has read the first `count`.
  const read = new Set([...requested].slice(0, count));
  const consumed = consumedSlices(responses, { read, unreadable });
  if (unreadable.size > 0) candidates = withinSlices(candidates, consumed);

  const readLogs = (members: ChangeCursor["members"]): Promise<Logs> =>
    requestNames(
      { ...cursor, members },
      { ...plan, members: [...members.keys()] },
      modules,
      hasAnyLog,
    );
  const alreadySent = await deliveredRecords(
    { logs: responses, records: candidates, stored, readLogs },
    plan,
    modules.clock,
  );
  for (const each of candidates) if (!alreadySent.has(each)) records.push(each);
  return { consumed, unreadable: unreadable.keys() };
}

/**
 * Yields the first key of every log, then the second, and so on, so that a truncated page advances in all logs. It adds
 * each key to `requested`, and stops taking keys from a member once that appears in `unreadable`.
 */
function* interleavedKeys(
  logs: Logs,
  { feed: { bucket, partitionSegments } }: ChangesPlan,
  { requested, unreadable }: { requested: Set<string>; unreadable: KeysByMember },
): Generator<RecordKey> {
  const longest = Math.max(...[...logs.values()].map(({ entries }) => entries.length));
  for (let rank = 0; rank < longest; rank++) {
    for (const [node, { entries }] of logs) {
      const key = entries[rank]?.key;
      if (key === undefined || unreadable.has(node) || requested.has(latin1Text(key))) continue;
      requested.add(latin1Text(key));
      yield recordKey(bucket, key, partitionSegments);
    }
  }
}

/** Cuts each log before its first key that was not read at all, or that its own member could not read. */
function consumedSlices(
  logs: Logs,
  { read, unreadable }: { read: ReadonlySet<string>; unreadable: KeysByMember },
): ReadonlyMap<NodeId, LogSlice> {
  const consumed = new Map<NodeId, LogSlice>();
  for (const [node, { entries, through, ended }] of logs) {
    if (through === undefined) continue;
    const isUnsent = (id: string): boolean =>
      !read.has(id) || unreadable.get(node)?.has(id) === true;
    consumed.set(node, sliceBefore({ entries, through, ended }, { has: isUnsent }));
  }
  return consumed;
}

/**
 * The records whose keys the cursor passes in some log. If n1's log is a, b, c and n1 cannot read b, its position stays
 * before b. Without this filter, c would be sent with every page until b is repaired.
 */
function withinSlices(
  records: readonly KeyedRecord[],
  slices: ReadonlyMap<NodeId, LogSlice>,
): KeyedRecord[] {
  const ids = new Set(
    [...slices.values()].flatMap(({ entries }) => entries.map(({ key }) => latin1Text(key))),
  );
  return records.filter(({ key }) => ids.has(idOf(key)));
}

function idOf(key: RecordKey): string {
  return latin1Text(keyOfRecordKey(key));
}
