import { logsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { ChangeCursor, SnapshotProgress } from "../../core/changes/change-cursor.ts";
import type { NodeId } from "../../core/ids.ts";
import { mergePages } from "../../core/listing/merge-pages.ts";
import type { ScanPage, ScanRequest } from "../../core/messages/scan.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import {
  isHistoryKey,
  isPlacedBy,
  keyOfRecordKey,
  recordKeyIn,
  type RecordKey,
} from "../../core/record-key.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { ChangesModules, ChangesPlan, PageAttempt } from "../changes/plan.ts";
import { queryMembers } from "../changes/query-members.ts";
import { resolveRecords } from "./read-records.ts";
import { canContinueSnapshot } from "../changes/snapshot.ts";

/** How long to wait for a slow member. Skipping it drops it from the cursor, which may cause another snapshot later. */
const STRAGGLER_MS = 2_000;

/** Requests the next records of one partition from a member, in storage order. */
export type ScanMember = (
  node: NodeId,
  request: ScanRequest,
  deadline: Instant,
) => Promise<ReplicaResponse<ScanPage>>;

/**
 * The next page of the snapshot with which a mirror copies a bucket to the other site. It scans one partition on its
 * replicas, and appends the merged records, including tombstones, to `records`. Unlike the clients' `snapshotPage`, it
 * goes partition by partition, which is the storage order. Both sites then read and write sequentially, whereas a page
 * in key order touches every partition.
 *
 * `cursor.members` has the position at which each member's change log ended when the snapshot began. The mirror
 * continues from there afterwards. A position claims that the other site has everything that the member stored before
 * it, so a member that misses a page is dropped from the cursor: it may have a write that the others lack.
 *
 * @returns no page if too few replicas respond, or if dropping the others leaves any partition without a quorum
 * @throws KvError the error of a key that could not be read
 */
export async function partitionSnapshotPage(
  cursor: ChangeCursor & { readonly snapshot: SnapshotProgress },
  plan: ChangesPlan,
  records: KeyedRecord[],
  modules: ChangesModules & { readonly scan: ScanMember },
): Promise<PageAttempt> {
  const { deadline, feed } = plan;
  const { partition = 0, after, deliveredUpTo } = cursor.snapshot;
  const replicas = plan.replicasOf(partition);
  const queried = replicas.list.filter((node) => cursor.members.has(node));
  const start = after && (recordKeyIn(partition, feed, after) as RecordKey);
  const request = { partition, bucket: feed.bucket, after: start };
  const responses = await queryMembers<ScanPage>(
    {
      nodes: queried,
      deadline,
      stragglerMs: STRAGGLER_MS,
      send: (_, node, onResponse) => void modules.scan(node, request, deadline).then(onResponse),
      isRetried: ({ reason }) => reason === "overloaded",
      isEnough: ({ size }) => size >= logsNeeded(replicas),
    },
    modules,
  );
  const unresponsive = queried.filter((node) => !responses.has(node));
  const members = new Map([...cursor.members].filter(([node]) => !unresponsive.includes(node)));
  const noPage = { queried, unresponsive, page: undefined };
  if (responses.size < logsNeeded(replicas)) return noPage;
  // Even with a quorum for this partition, dropping a member may leave another partition without one. The snapshot
  // would then have to restart, so it is cheaper to fail this page and wait for the member.
  if (unresponsive.length > 0 && !canContinueSnapshot({ ...cursor, members }, plan)) return noPage;
  const { entries, through } = mergePages(
    [...responses.values()].map((page) => {
      // The bucket's history follows its last key, and is not mirrored.
      const ofKeys = page.entries.filter(({ key }) => !isHistoryKey(key));
      return {
        ended: page.ended || ofKeys.length < page.entries.length,
        entries: ofKeys.map((value) => ({ key: keyOfRecordKey(value.key), value })),
      };
    }),
  );
  const versions = entries.flatMap(({ values }) => {
    const key = values[0]?.key;
    // Skip the records of an earlier bucket of this name that partitioned its keys differently.
    if (key === undefined || !isPlacedBy(key, feed)) return [];
    // The records found, padded with undefined for each response that lacks the key. The order has no meaning.
    return { key, records: Array.from(responses, (_, at) => values[at]?.record) };
  });
  records.push(...(await resolveRecords(versions, plan, modules)));
  // `through` is the last key that all responses cover; undefined at the end of the partition.
  const next = through === undefined ? partition + 1 : partition;
  // After the last partition, the cursor loses its `snapshot`, so the next page comes from the logs. `deliveredUpTo` is
  // the timestamp up to which the complete snapshot has delivered every change.
  const nextCursor =
    next === PARTITION_COUNT
      ? { since: cursor.since, deliveredUpTo, members }
      : { ...cursor, members, snapshot: { ...cursor.snapshot, partition: next, after: through } };
  // The page carries only the cursor, because a mirror needs whole records, not a feed's `changes`.
  return { queried, unresponsive, page: { changes: [], cursor: nextCursor, isCurrent: false } };
}
