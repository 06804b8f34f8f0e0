import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { uncoveredPartitions } from "../../core/changes/coverage.ts";
import { partialProgress, splitLogs } from "../../core/changes/partial-progress.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import { MEMBERS_MAX } from "../../core/layout/member-change.ts";
import { LOG_ENTRIES_MAX, type LogResponse } from "../../core/messages/changes.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { ChangesModules, ChangesPage, ChangesPlan } from "./plan.ts";
import { backlogPage, changesIn, coverageOf, requestLogs } from "./read-logs.ts";

/** A member that is slower counts as down. That is costly: what is skipped for it must be read again. */
const STRAGGLER_MS = 1_000;

/**
 * A page with the changes of the partitions that have a quorum, for when no complete page can be built. It is never
 * current. `core/changes/partial-progress.ts` says why its cursor misses nothing.
 *
 * @returns undefined if no partition has a quorum, or a member has failed meanwhile
 * @throws KvError as `readLogs` does
 */
export async function partialPage(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  modules: ChangesModules,
): Promise<ChangesPage | undefined> {
  // The cursor may need two positions per member, and must fit into a URL.
  if (plan.members.length > MEMBERS_MAX || modules.clock.now() >= plan.deadline) return undefined;
  // From its end, a log counts for every partition that is in sync, however old the cursor is.
  const ends = await requestLogs({ ...cursor, members: "end" }, plan, modules, {
    entriesMax: 0,
    withMetadata: false,
    stragglerMs: STRAGGLER_MS,
    isEnough: () => true,
  });
  const unavailable = new Set(uncoveredPartitions(plan.replicasOf, coverageOf(ends)));
  if (unavailable.size === PARTITION_COUNT) return undefined;

  // Once a skipped partition is back, the logs are read again from before its first skipped entry.
  const earlier = cursor.partial?.skipped.isSubsetOf(unavailable) ? cursor.partial : undefined;
  const start = {
    deliveredUpTo: Math.max(
      cursor.deliveredUpTo,
      cursor.snapshot?.deliveredUpTo ?? 0,
    ) as HlcTimestamp,
    members: new Map([...cursor.members, ...(earlier?.ahead ?? [])]),
  };
  const entriesMax = Math.min(plan.limit, plan.entriesMax ?? LOG_ENTRIES_MAX);
  const logs = await requestLogs(start, { ...plan, members: [...ends.keys()] }, modules, {
    entriesMax,
    withMetadata: true,
    isEnough: ({ size }) => size === ends.size,
  });
  const responses = new Map<NodeId, LogResponse>();
  for (const [node, { counts, directory }] of ends) {
    const log = logs.get(node);
    if (log?.directory !== directory) return undefined;
    responses.set(node, { ...log, counts });
  }
  const backlog = entriesMax < plan.limit ? backlogPage(cursor, responses) : undefined;
  if (backlog !== undefined) return backlog;

  const { available, skipped } = splitLogs(responses, unavailable, plan.feed);
  const { changes, consumed } = await changesIn(available, plan, modules);
  return {
    changes,
    cursor: partialProgress({ ...cursor, partial: earlier }, { ends, consumed, skipped }),
    isCurrent: false,
    partial: { isAtEnd: [...consumed.values()].every(({ ended }) => ended) },
  };
}
