import { compareBytes, equalBytes } from "../../encoding/bytes.ts";
import type { RecordKey } from "../../record-key.ts";
import { isOneWriteAfter, mergeRecent } from "../recent-writes.ts";
import { withRecent, type LwwRecord } from "./lww-record.ts";
import type { Content, Version } from "../version.ts";

/**
 * Last write wins, ordered by (timestamp, tombstone over value, actor, write id). This is a total order on versions and
 * is the same on every replica. With a weaker tie-break, such as the timestamp alone, replicas could disagree
 * permanently or resurrect deleted values. The recent writes of both records are merged.
 */
export function mergeLww(key: RecordKey, stored: LwwRecord, incoming: LwwRecord): LwwRecord {
  const isNewer = compareRecords(incoming, stored) > 0;
  const winner = isNewer ? incoming : stored;
  const loser = isNewer ? stored : incoming;
  // `mergeRecent` would find the same, but only after making views of both lists.
  if (isOneWriteAfter(winner, loser)) return winner;
  const known = winner.recent;
  const recent = mergeRecent(known, loser.recent);
  return recent === known ? winner : withRecent(key, winner, recent);
}

function compareRecords(a: LwwRecord, b: LwwRecord): number {
  const byRank = a.isEntry || b.isEntry ? rankOf(a) - rankOf(b) : 0;
  if (byRank !== 0) return byRank;
  if (a.timestamp !== b.timestamp) return a.timestamp < b.timestamp ? -1 : 1;
  return equalBytes(a.bytes, b.bytes) ? 0 : compareVersions(a.version, b.version);
}

/**
 * At the address of a history entry, a purge's tombstone wins whatever its timestamp: a replica that was down derives
 * the entry when it returns, and dates it by the key's latest write. An entry that lacks its value loses.
 */
function rankOf(record: LwwRecord): number {
  if (!record.isEntry) return 2;
  return record.version.origin?.isValueDropped === true ? 0 : 1;
}

/** Positive if `x` wins over `y`. */
export function compareVersions(x: Version, y: Version): number {
  if (x.timestamp !== y.timestamp) return x.timestamp < y.timestamp ? -1 : 1;
  const xDead = x.content === undefined;
  const yDead = y.content === undefined;
  if (xDead !== yDead) return xDead ? 1 : -1;
  if (x.actor !== y.actor) return x.actor < y.actor ? -1 : 1;
  if (x.writeId !== y.writeId) return x.writeId < y.writeId ? -1 : 1;
  // A version can return from the other site of a mirror, without its origin.
  if ((x.origin === undefined) !== (y.origin === undefined)) return x.origin === undefined ? -1 : 1;
  // Two contents under one timestamp, actor and write id mean a bug elsewhere, but replicas must still converge.
  if (x.expiresAt !== y.expiresAt) return (x.expiresAt ?? Infinity) - (y.expiresAt ?? Infinity);
  return compareContents(x.content, y.content);
}

function compareContents(a: Content | undefined, b: Content | undefined): number {
  if (a === undefined || b === undefined) return 0;
  const byValue = compareBytes(a.value, b.value);
  if (byValue !== 0) return byValue;
  const x = headersText(a);
  const y = headersText(b);
  if (x === y) return 0;
  return x < y ? -1 : 1;
}

function headersText({ contentType, contentEncoding }: Content): string {
  return JSON.stringify([contentType, contentEncoding]);
}
