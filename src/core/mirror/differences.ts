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

// Compares the records of a mirror's two sites key by key. `kv mirror verify` reports the differences. Before a reseed,
// `kv` saves the keys that differ to a file. In a two-way mirror both sites accept writes, so the site that keeps its
// copy also merges the other's changes into it (`reconcile`).

export interface RecordPair {
  readonly key: RecordKey;
  readonly local: KvRecord | undefined;
  readonly peer: KvRecord | undefined;
}

/**
 * Pairs the records of two scans by key, in key order.
 *
 * @param through the last key that both scans have reached. Later keys are left out, because the other scan may yet
 * find them. undefined keeps all keys.
 */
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

/** Compares only live versions, because each site collects tombstones and expired values at its own pace. */
export function haveSameValues({ local, peer }: RecordPair, now: HlcTimestamp): boolean {
  const ours = liveVersions(local, now);
  const theirs = liveVersions(peer, now);
  return ours.length === theirs.length && ours.every((a) => theirs.some((b) => isSameValue(a, b)));
}

function isSameValue(a: Version, b: Version): boolean {
  return (
    isSameWrite(a, b) &&
    a.expiresAt === b.expiresAt &&
    equalBytes(a.content?.value ?? EMPTY_BYTES, b.content?.value ?? EMPTY_BYTES)
  );
}

function isSameWrite(a: Version, b: Version): boolean {
  return a.timestamp === b.timestamp && a.actor === b.actor && a.writeId === b.writeId;
}

interface ReconcileLimits {
  /** For each site, what {@link wasDeleted} needs to tell a key that it has deleted from one that never arrived. */
  readonly local: CollectedDeletes;
  readonly peer: CollectedDeletes;
  /** This site's write fence. */
  readonly fence: HlcTimestamp;
}

/**
 * What this site writes to merge the peer's change of a key, before a reseed deletes the peer's copy:
 *
 * - the peer's value or tombstone if it is newer, or if this site lacks the key and has not deleted it;
 * - a tombstone if the peer lacks the key because it has deleted it. Only `lww` needs this: a detached `siblings`
 *   mirror is not merged (`cannotMerge`).
 *
 * An `lww` write needs a timestamp above both the write fence and the local record. It gets the lowest such one, so
 * that a concurrent client write still wins. For example, with the fence at 100 and a local record at 80, the peer's
 * value at 90 is written at 101, but one at 120 keeps its timestamp. Siblings are simply merged.
 *
 * @returns undefined if there is nothing to write
 */
export function reconcile(
  { key, local, peer }: RecordPair,
  limits: ReconcileLimits,
): KvRecord | undefined {
  // `merge` returns `local` itself if the peer adds nothing. Otherwise the replicas merge the peer's record.
  if (peer?.mode === "siblings") return merge(key, local, peer) === local ? undefined : peer;
  const lowest = Math.max(limits.fence, local?.timestamp ?? 0) + 1;
  if (peer?.mode === "lww") {
    const peerWins =
      local?.mode === "lww"
        ? !isSameWrite(mergeLww(key, local, peer).version, local.version)
        : !wasDeleted(peer.version, limits.local);
    const timestamp = Math.max(lowest, peer.timestamp) as HlcTimestamp;
    // `recent` lists the key's recent write ids, by which a client's retry is recognised.
    return peerWins ? encodeRecord(key, { ...peer.version, timestamp }, peer.recent) : undefined;
  }
  // The peer lacks the key. Either it has deleted the local value, or it has never received it.
  if (local?.mode !== "lww" || !wasDeleted(local.version, limits.peer)) return undefined;
  const tombstone = { timestamp: lowest as HlcTimestamp, content: undefined, expiresAt: undefined };
  return encodeRecord(key, { ...local.version, ...tombstone, origin: undefined }, local.recent);
}

/**
 * Whether a site that has no record of the key counts as having deleted this version. A site keeps its tombstones for
 * the peer unless it has detached: given up on the peer, and collected them. Until then, this is false.
 *
 * Afterwards no evidence is left, so this is a presumption: a site that once had the version and now lacks it has
 * deleted it. It had the version if one of its present or former nodes wrote it (`directories`), and is presumed to
 * have had it if it is old enough to have arrived and been collected (`upTo`).
 */
function wasDeleted(
  { timestamp, actor }: Version,
  { upTo, directories }: CollectedDeletes,
): boolean {
  return timestamp <= upTo || directories.some((directory) => actor.startsWith(directory));
}
