import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { partitionsMissed, type Counts } from "../../core/changes/coverage.ts";
import { sharesOf, without, type LogShare } from "../../core/changes/share.ts";
import type { ReplicaVersions } from "../../core/changes/replica-versions.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import {
  LOG_ENTRIES_MAX,
  type LogResponse,
  type LogPosition,
  type LogRequest,
} from "../../core/messages/changes.ts";
import {
  keyOfRecordKey,
  partitionOfRecordKey,
  recordKey,
  type RecordKey,
} from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { queryLogs, isLogStarting } from "./query-members.ts";
import { lookUp } from "./look-up.ts";
import type { ChangesModules, ChangesPlan, PageAttempt } from "./plan.ts";
import { readsUntil, resolveChanges } from "./resolve-changes.ts";
import { bucketWatermark } from "../../core/mirror/mirror.ts";

/**
 * Builds a page from the members' log entries after the cursor's positions.
 *
 * @throws KvError `read-unavailable`, `read-timeout`, `read-unconfirmed` if none of the changes can be resolved
 */
export async function readLogs(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<PageAttempt> {
  // Everything below the watermark is already on all replicas, and therefore in their logs.
  const clusterWatermark = bucketWatermark(plan.mirror, modules.clusterWatermark());
  const responses = await requestLogs(cursor, plan, modules, {
    entriesMax: Math.min(plan.limit, LOG_ENTRIES_MAX),
    withMetadata: true,
  });
  const queried = plan.members;
  const silent = queried.filter((node) => !responses.has(node));
  if (partitionsMissed(plan.replicasOf, countsIn(responses)).length > 0)
    return { page: undefined, queried, silent };
  const shares = sharesOf(responses, plan.limit);
  const { replicaVersions, clock } = await collectVersions(shares, {
    responses,
    plan,
    modules,
  });
  const now = modules.timestamps.latest(clock);
  const resolved = await resolveChanges(
    replicaVersions,
    {
      replicasOf: plan.replicasOf,
      now,
      mirror: plan.mirror,
      until: readsUntil(plan.deadline, modules.clock),
    },
    modules,
  );
  const [failure] = resolved.open.values();
  if (resolved.changes.length === 0 && failure !== undefined) throw failure;
  const changes = await plan.fill(resolved.changes);
  // The cursor must not pass a key that is left out of the page.
  const unread = [...resolved.open.keys()].map(keyOfRecordKey);
  const excess = resolved.changes.slice(changes.length).map(({ key }) => key);
  const open = new Set([...unread, ...excess].map((key) => latin1Text(key)));
  const done = new Map([...shares].map(([node, share]) => [node, without(share, open)]));
  const isCurrent = [...done.values()].every(({ ended }) => ended);
  const page = {
    changes,
    cursor: {
      since: plan.since,
      fence: isCurrent && clusterWatermark > cursor.fence ? clusterWatermark : cursor.fence,
      members: positionsAfter(cursor, responses, done),
    },
    isCurrent,
  };
  return { page, queried, silent };
}

export function countsIn(responses: ReadonlyMap<NodeId, LogResponse>): Counts {
  return new Map(
    [...responses].flatMap(([node, { counts, through }]) =>
      through === undefined ? [] : [[node, counts] as const],
    ),
  );
}

export function requestLogs(
  cursor: ChangeCursor,
  { followed, since, replicasOf, members, deadline }: ChangesPlan,
  modules: ChangesModules,
  {
    stragglerMs,
    isEnough = (responses) => partitionsMissed(replicasOf, countsIn(responses)).length === 0,
    ...wanted
  }: Pick<LogRequest, "entriesMax" | "withMetadata" | "withoutMirrored"> & {
    readonly stragglerMs?: number;
    readonly isEnough?: ((responses: ReadonlyMap<NodeId, LogResponse>) => boolean) | undefined;
  },
): Promise<ReadonlyMap<NodeId, LogResponse>> {
  const request = { ...followed, since, fence: cursor.fence, ...wanted };
  return queryLogs<LogResponse>(
    {
      isRetried: isLogStarting,
      nodes: members,
      stragglerMs,
      deadline,
      send: (replica, node, onResponse) => {
        const position = cursor.members.get(node);
        replica.log({ ...request, position }, deadline.at, onResponse);
      },
      isEnough,
    },
    modules,
  );
}

/**
 * The new log positions. Members that did not respond keep theirs; those that cannot resume from theirs are dropped.
 */
export function positionsAfter(
  cursor: ChangeCursor,
  responses: ReadonlyMap<NodeId, LogResponse>,
  done: ReadonlyMap<NodeId, LogShare>,
): ReadonlyMap<NodeId, LogPosition> {
  const members = new Map(cursor.members);
  for (const [node, { directory }] of responses) {
    const share = done.get(node);
    if (share === undefined) members.delete(node);
    else members.set(node, { directory, number: share.through });
  }
  return members;
}

interface Known {
  readonly key: RecordKey;
  readonly records: Map<NodeId, KvRecord | undefined>;
}

/** Collects the replicas' record metadata for every key that appears in any of the logs. */
async function collectVersions(
  shares: ReadonlyMap<NodeId, LogShare>,
  args: {
    readonly responses: ReadonlyMap<NodeId, LogResponse>;
    readonly plan: ChangesPlan;
    readonly modules: ChangesModules;
  },
): Promise<{ readonly replicaVersions: readonly ReplicaVersions[]; readonly clock: HlcTimestamp }> {
  const { responses, plan, modules } = args;
  const { bucket, partitionSegments } = plan.followed;
  const known = new Map<string, Known>();
  // Interleave the logs, so that a truncated page advances in all of them.
  const interleaved = [...shares]
    .flatMap(([node, { entries }]) => entries.map((entry, rank) => ({ node, entry, rank })))
    .toSorted((a, b) => a.rank - b.rank);
  for (const { node, entry } of interleaved) {
    const { key, metadata } = entry;
    const id = latin1Text(key);
    const one = known.get(id) ?? {
      key: recordKey(bucket, key, partitionSegments),
      records: new Map(),
    };
    known.set(id, one);
    // A previous owner of the partition may still have a stale record.
    const isReplica = plan.replicasOf(partitionOfRecordKey(one.key)).list.includes(node);
    if (isReplica && metadata !== "unknown") one.records.set(node, metadata);
  }
  const wanted = new Map<NodeId, RecordKey[]>();
  for (const { key, records } of known.values()) {
    const partition = partitionOfRecordKey(key);
    for (const node of plan.replicasOf(partition).list) {
      if (records.has(node) || responses.get(node)?.counts.has(partition) !== true) continue;
      wanted.set(node, [...(wanted.get(node) ?? []), key]);
    }
  }
  const { deadline } = plan;
  const looked = await lookUp(plan.followed, wanted, { ...modules, deadline });
  for (const [node, records] of looked.records) {
    for (const [id, metadata] of records) known.get(id)?.records.set(node, metadata);
  }
  const clocks = [...responses.values()].map(({ clock }) => clock);
  return {
    replicaVersions: [...known.values()].map(({ key, records }) => ({
      key,
      records: [...records.values()],
    })),
    clock: Math.max(NO_TIMESTAMP, looked.clock, ...clocks) as HlcTimestamp,
  };
}
