import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { uncoveredPartitions, type Coverage } from "../../core/changes/coverage.ts";
import {
  sliceLogs,
  sliceBefore,
  type LogSlice,
  type SlicedLogs,
} from "../../core/changes/log-slice.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import type { NodeId } from "../../core/ids.ts";
import {
  LOG_ENTRIES_MAX,
  type LogResponse,
  type LogPosition,
  type LogRequest,
} from "../../core/messages/changes.ts";
import { keyOfRecordKey } from "../../core/record-key.ts";
import { queryLogs, isLogStarting } from "./query-members.ts";
import { collectVersions } from "./collect-versions.ts";
import type { ChangesModules, ChangesPage, ChangesPlan, PageAttempt } from "./plan.ts";
import { readsUntil, resolveChanges } from "./resolve-changes.ts";
import { bucketWatermark } from "../../core/mirror/mirror.ts";

/**
 * Builds a change feed page from the members' change logs:
 *
 * 1. Request each member's log entries after its position in the cursor. An entry names a key that has changed.
 * 2. Collect each of these keys' metadata from its replicas, and determine the version to deliver.
 * 3. Advance each member's position past the entries whose keys are in the page, and no further.
 *
 * @returns no page if the usable logs may miss an acknowledged write in some partition
 * @throws KvError `read-unavailable`, `read-timeout`, `read-unconfirmed` if none of the changes can be resolved
 */
export async function readLogs(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<PageAttempt> {
  // If the page reaches the end of the logs, `deliveredUpTo` advances to the GC watermark, up to which all replicas
  // have every write. The watermark is read before the logs, so that they include those writes. It is lower for a
  // bucket that may still receive older records from another cluster (a mirror).
  const watermark = bucketWatermark(plan.mirror, modules.clusterWatermark());
  const entriesMax = Math.min(plan.limit, plan.entriesMax ?? LOG_ENTRIES_MAX);
  const responses = await requestLogs(cursor, plan, modules, {
    entriesMax,
    withMetadata: true,
    withLast: plan.isShared,
  });
  const queried = plan.members;
  const unresponsive = queried.filter((node) => !responses.has(node));
  if (uncoveredPartitions(plan.replicasOf, coverageOf(responses)).length > 0)
    return { page: undefined, queried, unresponsive };
  const backlog = entriesMax < plan.limit ? backlogPage(cursor, responses) : undefined;
  if (backlog !== undefined) return { page: backlog, queried, unresponsive };
  const { changes, slices, consumed } = await changesIn(responses, plan, modules);
  const isCurrent = [...consumed.values()].every(({ ended }) => ended);
  const page = {
    changes,
    cursor: {
      // The configuration version that enabled the bucket's feed.
      since: plan.since,
      deliveredUpTo:
        isCurrent && watermark > cursor.deliveredUpTo ? watermark : cursor.deliveredUpTo,
      members: positionsAfter(cursor, responses, consumed),
    },
    isCurrent,
    slices,
  };
  return { page, queried, unresponsive };
}

/** @returns `slices`: the entries that the changes were built from; `consumed`: those that the cursor may pass */
export async function changesIn(
  responses: ReadonlyMap<NodeId, LogResponse>,
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<Pick<ChangesPage, "changes"> & Record<"slices" | "consumed", SlicedLogs["slices"]>> {
  // A slice is the part of one member's log that fits into this page.
  const { slices, byKey } = sliceLogs(responses, plan.limit);
  const { replicaVersions, clock: highestClock } = await collectVersions(byKey, {
    responses,
    plan,
    modules,
  });
  // Expiry is judged by the most advanced clock of this node and the members, within the allowed skew.
  const now = modules.timestamps.latest(highestClock);
  const resolved = await resolveChanges(
    replicaVersions,
    {
      replicasOf: plan.replicasOf,
      now,
      mirror: plan.mirror,
      withValues: plan.withValues,
      until: readsUntil(plan.deadline, modules.clock),
    },
    modules.readAndRepair,
  );
  // Keys that cannot be resolved are left for the next page, unless that would leave this one empty.
  const [failure] = resolved.unresolved.values();
  if (resolved.changes.length === 0 && failure !== undefined) throw failure;
  // With values, only the first changes may fit into the page.
  const changes = await plan.addValues(resolved.changes);
  // The cursor must not pass a key that is left out of the page.
  const unresolved = [...resolved.unresolved.keys()].map(keyOfRecordKey);
  const excess = resolved.changes.slice(changes.length).map(({ key }) => key);
  const leftOut = new Set([...unresolved, ...excess].map((key) => latin1Text(key)));
  const consumed =
    leftOut.size === 0
      ? slices
      : new Map([...slices].map(([node, slice]) => [node, sliceBefore(slice, leftOut)]));
  return { changes, slices, consumed };
}

/** The empty page that reports the logs that continue after their responses; undefined if none does. */
export function backlogPage(
  cursor: ChangeCursor,
  responses: ReadonlyMap<NodeId, LogResponse>,
): ChangesPage | undefined {
  const backlog = [...responses].flatMap(([node, { entries, through, ended }]) =>
    ended || through === undefined
      ? []
      : [[node, entries[entries.length >> 1]?.number ?? through] as const],
  );
  return backlog.length === 0 ? undefined : { changes: [], cursor, isCurrent: false, backlog };
}

/**
 * For each log, the partitions for which it counts towards a quorum (`counts`). A log that does not reach back to the
 * cursor counts for none: its response has no `through`, the position after its entries.
 */
export function coverageOf(responses: ReadonlyMap<NodeId, LogResponse>): Coverage {
  const coverage = new Map<NodeId, ReadonlySet<number>>();
  for (const [node, { counts, through }] of responses) {
    if (through !== undefined) coverage.set(node, counts);
  }
  return coverage;
}

/**
 * Requests every member's log from its position in the cursor, or its end. It stops waiting for slow members after `stragglerMs`,
 * provided that the responses satisfy `isEnough`: by default, that they cover all partitions.
 */
export function requestLogs(
  cursor: Pick<ChangeCursor, "deliveredUpTo"> & {
    readonly members: ChangeCursor["members"] | "end";
  },
  { feed, since, replicasOf, members, deadline }: ChangesPlan,
  modules: ChangesModules,
  {
    stragglerMs,
    isEnough = (responses) => uncoveredPartitions(replicasOf, coverageOf(responses)).length === 0,
    ...wanted
  }: Pick<LogRequest, "entriesMax" | "withMetadata" | "withLast" | "withoutMirrored"> & {
    readonly stragglerMs?: number;
    readonly isEnough?: ((responses: ReadonlyMap<NodeId, LogResponse>) => boolean) | undefined;
  },
): Promise<ReadonlyMap<NodeId, LogResponse>> {
  const request = { ...feed, since, deliveredUpTo: cursor.deliveredUpTo, ...wanted };
  return queryLogs<LogResponse>(
    {
      isRetried: isLogStarting,
      nodes: members,
      stragglerMs,
      deadline,
      send: (replica, node, onResponse) => {
        const position = cursor.members === "end" ? "end" : cursor.members.get(node);
        replica.log({ ...request, position }, deadline, onResponse);
      },
      isEnough,
    },
    modules,
  );
}

/**
 * The new log positions. Members that did not respond keep theirs; those that cannot resume from theirs have no slice,
 * and are dropped. A position names the member's data directory, because entry numbers count only within it.
 */
export function positionsAfter(
  cursor: ChangeCursor,
  responses: ReadonlyMap<NodeId, LogResponse>,
  consumed: ReadonlyMap<NodeId, LogSlice>,
): ReadonlyMap<NodeId, LogPosition> {
  const members = new Map(cursor.members);
  for (const [node, { directory }] of responses) {
    const slice = consumed.get(node);
    if (slice === undefined) members.delete(node);
    else members.set(node, { directory, number: slice.through });
  }
  return members;
}
