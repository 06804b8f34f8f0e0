import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { membersNeeded, partitionsMissed } from "../../core/changes/coverage.ts";
import { without, type LogShare } from "../../core/changes/share.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { hasCode } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { LOG_NAMES_MAX, type LogResponse } from "../../core/messages/changes.ts";
import { bucketWatermark } from "../../core/mirror/mirror.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { keyOfRecordKey, recordKey, type RecordKey } from "../../core/record-key.ts";
import type { ChangesModules, ChangesPlan, PageAttempt } from "../changes/plan.ts";
import { countsIn, positionsAfter, requestLogs } from "../changes/read-logs.ts";
import { snapshotStart } from "../changes/snapshot.ts";
import { readRecords } from "./read-records.ts";

/** A member that is skipped falls behind the others, and its keys are then sent a second time. */
const STRAGGLER_MS = 1_000;

/**
 * Like `readLogs`, but with full records, which it appends to `records`. It takes only key names from the logs, and many
 * at a time, so that a key is sent once although the replicas have logged it at different positions.
 *
 * @param completeQuorums the quorums of logs that contain every acknowledged write. Those of `plan` may be smaller.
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
  const responses = await requestLogs(cursor, plan, modules, {
    entriesMax: Math.ceil(LOG_NAMES_MAX * Math.min(1, replicasOf(0).n / queried.length)),
    withMetadata: false,
    withoutMirrored: mirror?.role === "two-way",
    ...(queried.every((node) => modules.replicas.isPrompt(node)) && { stragglerMs: STRAGGLER_MS }),
  });
  const silent = queried.filter((node) => !responses.has(node));
  const counts = countsIn(responses);
  if (partitionsMissed(replicasOf, counts).length > 0) return { page: undefined, queried, silent };
  const missed = partitionsMissed(completeQuorums, counts);
  const haveResponded = missed
    .map(completeQuorums)
    .every((set) => set.list.filter((node) => responses.has(node)).length >= membersNeeded(set));
  // A member that is in sync but cannot resume from the cursor rejoins it through a snapshot.
  if (missed.length > 0 && haveResponded && (await areInSync(plan, completeQuorums, modules)))
    return { page: undefined, queried, silent };

  const { done, unreadable } = await readEntries(responses, plan, records, modules);
  const ended = new Map([...counts].filter(([node]) => done.get(node)?.ended === true));
  const isAtEnd = partitionsMissed(replicasOf, ended).length === 0;
  const isCurrent = isAtEnd && partitionsMissed(completeQuorums, ended).length === 0;
  const missing = missed.flatMap((partition) =>
    completeQuorums(partition).list.filter((node) => counts.get(node)?.has(partition) !== true),
  );
  if (!isCurrent) missing.push(...unreadable);
  const missingMembers = isAtEnd && missing.length > 0 ? [...new Set(missing)] : undefined;
  const fence = isCurrent && watermark > cursor.fence ? watermark : cursor.fence;
  const next = { since: plan.since, fence, members: positionsAfter(cursor, responses, done) };
  return { page: { changes: [], cursor: next, isCurrent, missingMembers }, queried, silent };
}

async function areInSync(
  plan: ChangesPlan,
  replicasOf: ChangesPlan["replicasOf"],
  modules: ChangesModules,
): Promise<boolean> {
  try {
    await snapshotStart({ plan: { ...plan, replicasOf }, hasCopy: true, isNow: true }, modules);
    return true;
  } catch (error) {
    if (hasCode(error, "read-unavailable")) return false;
    throw error;
  }
}

/** @returns the part of each log whose records were appended. It ends before a key that its member could not read. */
async function readEntries(
  responses: ReadonlyMap<NodeId, LogResponse>,
  plan: ChangesPlan,
  records: KeyedRecord[],
  modules: ChangesModules,
): Promise<{ done: ReadonlyMap<NodeId, LogShare>; unreadable: Iterable<NodeId> }> {
  const { bucket, partitionSegments } = plan.followed;
  const requested = new Set<string>();
  const unreadable = new Map<NodeId, Set<string>>();
  const onUnreadable = (node: NodeId, key: RecordKey): void =>
    void unreadable.set(node, (unreadable.get(node) ?? new Set<string>()).add(idOf(key)));

  // Interleaves the logs, so that a truncated page advances in all of them.
  function* keys(): Generator<RecordKey> {
    const longest = Math.max(...[...responses.values()].map(({ entries }) => entries.length));
    for (let rank = 0; rank < longest; rank++) {
      for (const [node, { entries }] of responses) {
        const key = entries[rank]?.key;
        if (key === undefined || unreadable.has(node) || requested.has(latin1Text(key))) continue;
        requested.add(latin1Text(key));
        yield recordKey(bucket, key, partitionSegments);
      }
    }
  }

  const first = records.length;
  const count = await readRecords(
    keys(),
    { ...plan, queried: [...responses.keys()], onUnreadable },
    records,
    modules,
  );
  const read = new Set([...requested].slice(0, count));
  const done = new Map<NodeId, LogShare>();
  for (const [node, { entries, through, ended }] of responses) {
    const isOpen = (id: string): boolean => !read.has(id) || unreadable.get(node)?.has(id) === true;
    if (through !== undefined)
      done.set(node, without({ entries, through, ended }, { has: isOpen }));
  }
  if (unreadable.size > 0) {
    // The keys after an unreadable one would otherwise be sent with every page until it is repaired.
    const passed = new Set(
      [...done.values()].flatMap(({ entries }) => entries.map(({ key }) => latin1Text(key))),
    );
    records.push(...records.splice(first).filter(({ key }) => passed.has(idOf(key))));
  }
  return { done, unreadable: unreadable.keys() };
}

function idOf(key: RecordKey): string {
  return latin1Text(keyOfRecordKey(key));
}
