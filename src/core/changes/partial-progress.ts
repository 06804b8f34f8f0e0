import { latin1Text } from "../encoding/bytes.ts";
import type { NodeId } from "../ids.ts";
import type { LogEntry, LogResponse } from "../messages/changes.ts";
import { partitionOfRecordKey, recordKey, type PlacedBucket } from "../record-key.ts";
import { keyOfText, mayHideWrite } from "../version/strong/intent.ts";
import type { ChangeCursor } from "./change-cursor.ts";
import type { LogSlice } from "./log-slice.ts";

// How a cursor advances while some partitions have no quorum. A log mixes all partitions of its member, so a page must
// skip the entries that it cannot deliver, to reach those behind them.
//
// Invariant: a position in `members` never passes a skipped entry, and `deliveredUpTo` stays. The progress beyond such
// an entry is kept in `partial.ahead`, which only partial pages read. Say that k is acknowledged by n1 and n4, and then
// n4 and n5 fail. If n1's position passed k, and n5 came back, the logs of n1 and n5 would be a quorum without k.

type Logs = ReadonlyMap<NodeId, LogResponse>;

interface SkippedEntry {
  readonly number: number;
  /** The partition that it waits for. */
  readonly partition: number;
}

type SkippedEntries = ReadonlyMap<NodeId, readonly SkippedEntry[]>;

/** Separates the entries that can be delivered from those that depend on an unavailable partition. */
export function splitLogs(
  logs: Logs,
  unavailable: ReadonlySet<number>,
  bucket: PlacedBucket,
): { readonly available: Logs; readonly skipped: SkippedEntries } {
  // By key, because only some of its replicas may report a lock.
  const awaited = new Map<string, number>();
  for (const entry of [...logs.values()].flatMap(({ entries }) => entries)) {
    const partition = partitionsNeeded(entry, bucket).find((one) => unavailable.has(one));
    if (partition !== undefined) awaited.set(latin1Text(entry.key), partition);
  }
  const available = new Map<NodeId, LogResponse>();
  const skipped = new Map<NodeId, SkippedEntry[]>();
  for (const [node, log] of logs) {
    const entries: LogEntry[] = [];
    for (const entry of log.entries) {
      const partition = awaited.get(latin1Text(entry.key));
      if (partition === undefined) entries.push(entry);
      else skipped.getOrInsert(node, []).push({ number: entry.number, partition });
    }
    available.set(node, { ...log, entries });
  }
  return { available, skipped };
}

/** The key's own partition, and that of the primary key of a transaction that may have written it. */
function partitionsNeeded(
  { key, metadata }: LogEntry,
  { bucket, partitionSegments }: PlacedBucket,
): readonly number[] {
  const intents =
    typeof metadata === "object" && metadata.mode === "strong" ? metadata.intents : [];
  const primaries = intents
    .filter(mayHideWrite)
    .flatMap(({ primary }) => (primary === undefined ? [] : [keyOfText(primary)]));
  return [recordKey(bucket, key, partitionSegments), ...primaries].map(partitionOfRecordKey);
}

/**
 * The cursor after a partial page. No member enters or leaves `members`, on which a snapshot relies.
 *
 * @param page `ends`: where each responding member's log ends. `consumed`: the part of it that the page has passed.
 */
export function partialProgress(
  cursor: ChangeCursor,
  page: {
    readonly ends: Logs;
    readonly consumed: ReadonlyMap<NodeId, LogSlice>;
    readonly skipped: SkippedEntries;
  },
): ChangeCursor {
  const members = new Map(cursor.members);
  const ahead = new Map(cursor.partial?.ahead);
  const skipped = new Set(cursor.partial?.skipped);
  for (const [node, { directory, through: end }] of page.ends) {
    const slice = page.consumed.get(node);
    // A log that does not reach back to the cursor still has the changes from now on.
    const number = slice?.through ?? end;
    if (number === undefined) continue;
    const passed = (page.skipped.get(node) ?? []).filter((entry) => entry.number <= number);
    for (const { partition } of passed) skipped.add(partition);
    const hasGap =
      slice === undefined || ahead.has(node) || members.get(node)?.directory !== directory;
    const [first] = passed;
    if (!hasGap) members.set(node, { directory, number: first ? first.number - 1 : number });
    if (hasGap || first !== undefined) ahead.set(node, { directory, number });
  }
  return { ...cursor, members, partial: { ahead, skipped } };
}
