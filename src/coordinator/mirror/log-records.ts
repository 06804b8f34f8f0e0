import type { ChangeCursor } from "../../core/changes/change-cursor.ts";
import { partitionsMissed } from "../../core/changes/coverage.ts";
import { without } from "../../core/changes/share.ts";
import type { LogShare } from "../../core/changes/share.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import type { NodeId } from "../../core/ids.ts";
import { LOG_NAMES_MAX } from "../../core/messages/changes.ts";
import { bucketWatermark } from "../../core/mirror/mirror.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { partitionOfRecordKey, recordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { ChangesModules, ChangesPlan, PageAttempt } from "../changes/plan.ts";
import { countsIn, positionsAfter, requestLogs } from "../changes/read-logs.ts";
import { readRecords } from "./read-records.ts";

/** A member that is skipped falls behind the others, and its keys are then sent a second time. */
const STRAGGLER_MS = 1_000;

/**
 * Like `readLogs`, but with full records, which it appends to `records`. It takes only key names from the logs, and many
 * at a time, so that a key is sent once although the replicas have logged it at different positions.
 *
 * @throws KvError as a read does
 */
export async function readLogRecords(
  cursor: ChangeCursor,
  plan: ChangesPlan,
  records: KeyedRecord[],
  modules: ChangesModules,
): Promise<PageAttempt> {
  const { followed, members: queried, mirror, replicasOf } = plan;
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

  const isQueried = (node: NodeId, partition: number): boolean =>
    counts.get(node)?.has(partition) === true;
  const keys = new Map<string, RecordKey>();
  // A member's position must not pass a key that was not read from it.
  const blockedAt = new Map<NodeId, string>();
  const longest = Math.max(...[...responses.values()].map(({ entries }) => entries.length));
  for (let rank = 0; rank < longest; rank++) {
    for (const [node, { entries }] of responses) {
      const entry = entries[rank];
      if (entry === undefined || blockedAt.has(node)) continue;
      const id = latin1Text(entry.key);
      const key = keys.get(id) ?? recordKey(followed.bucket, entry.key, followed.partitionSegments);
      const partition = partitionOfRecordKey(key);
      if (isQueried(node, partition) || !replicasOf(partition).list.includes(node))
        keys.set(id, key);
      else blockedAt.set(node, id);
    }
  }
  const { count, failed } = await readRecords(
    [...keys.values()],
    { ...plan, isQueried },
    records,
    modules,
  );

  const read = new Set([...keys.keys()].slice(0, count));
  const done = new Map<NodeId, LogShare>();
  for (const [node, { entries, through, ended }] of responses) {
    if (through === undefined) continue;
    const isOpen = (id: string): boolean =>
      failed.has(node) || !read.has(id) || id === blockedAt.get(node);
    done.set(node, without({ entries, through, ended }, { has: isOpen }));
  }
  const ended = new Map([...counts].filter(([node]) => done.get(node)?.ended === true));
  const isCurrent = partitionsMissed(replicasOf, ended).length === 0;
  const fence = isCurrent && watermark > cursor.fence ? watermark : cursor.fence;
  const next = { since: plan.since, fence, members: positionsAfter(cursor, responses, done) };
  return { page: { changes: [], cursor: next, isCurrent }, queried, silent };
}
