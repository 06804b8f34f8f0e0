import { compareBytes, EMPTY_BYTES, equalBytes, latin1Text } from "../encoding/bytes.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { Key } from "../ids.ts";
import { keyOfRecordKey, type RecordKey } from "../record-key.ts";
import { encodeRecord } from "../version/lww/lww-record.ts";
import { merge } from "../version/merge.ts";
import { mergeLww } from "../version/lww/lww.ts";
import type { KvRecord } from "../version/record.ts";
import { isExpired, type Version } from "../version/version.ts";
import type { KeyedRecord } from "./site-messages.ts";
import type { CollectedDeletes } from "./mirror.ts";

export interface RecordPair {
  readonly key: RecordKey;
  readonly local: KvRecord | undefined;
  readonly peer: KvRecord | undefined;
}

/** Pairs the records of two scans by key, in key order, up to the key that both have reached. */
export function pairRecords(
  local: readonly KeyedRecord[],
  peer: readonly KeyedRecord[],
  through: Key | undefined,
): readonly RecordPair[] {
  const pairs = new Map<string, RecordPair>();
  for (const { key, record } of local)
    pairs.set(latin1Text(key), { key, local: record, peer: undefined });
  for (const { key, record } of peer) {
    const id = latin1Text(key);
    pairs.set(id, { key, local: pairs.get(id)?.local, peer: record });
  }
  return [...pairs.values()]
    .filter(({ key }) => through === undefined || compareBytes(keyOfRecordKey(key), through) <= 0)
    .toSorted((a, b) => compareBytes(keyOfRecordKey(a.key), keyOfRecordKey(b.key)));
}

export function liveVersions(record: KvRecord | undefined, now: HlcTimestamp): readonly Version[] {
  return (record?.versions ?? []).filter(
    (each) => each.content !== undefined && !isExpired(each, now),
  );
}

/** Compares only values, because each site collects tombstones and expired values at its own pace. */
export function haveSameValues({ local, peer }: RecordPair, now: HlcTimestamp): boolean {
  const [ours, theirs] = [liveVersions(local, now), liveVersions(peer, now)];
  return (
    ours.length === theirs.length &&
    ours.every((a) =>
      theirs.some(
        (b) =>
          isSameWrite(a, b) &&
          a.expiresAt === b.expiresAt &&
          equalBytes(a.content?.value ?? EMPTY_BYTES, b.content?.value ?? EMPTY_BYTES),
      ),
    )
  );
}

function isSameWrite(a: Version, b: Version): boolean {
  return a.timestamp === b.timestamp && a.actor === b.actor && a.writeId === b.writeId;
}

export interface ReconcileLimits {
  readonly local: CollectedDeletes;
  readonly peer: CollectedDeletes;
  /** This site's write fence. */
  readonly fence: HlcTimestamp;
}

/**
 * What the kept site of a two-way mirror writes to take over the other site's change of a key. It gets the lowest
 * timestamp that the write fence allows, so that a concurrent client write still wins.
 */
export function reconcile(
  { key, local, peer }: RecordPair,
  limits: ReconcileLimits,
): KvRecord | undefined {
  if (peer?.mode === "siblings") return merge(key, local, peer) === local ? undefined : peer;
  const lowest = Math.max(limits.fence, local?.timestamp ?? 0) + 1;
  if (peer?.mode === "lww") {
    const isNewer =
      local?.mode === "lww"
        ? !isSameWrite(mergeLww(key, local, peer).version, local.version)
        : !wasDeleted(peer.version, limits.local);
    const timestamp = Math.max(lowest, peer.timestamp) as HlcTimestamp;
    return isNewer ? encodeRecord(key, { ...peer.version, timestamp }, peer.recent) : undefined;
  }
  if (local?.mode !== "lww" || !wasDeleted(local.version, limits.peer)) return undefined;
  const tombstone = { timestamp: lowest as HlcTimestamp, content: undefined, expiresAt: undefined };
  return encodeRecord(key, { ...local.version, ...tombstone }, local.recent);
}

function wasDeleted(
  { timestamp, actor }: Version,
  { upTo, directories }: CollectedDeletes,
): boolean {
  return timestamp <= upTo || directories.some((directory) => actor.startsWith(directory));
}
