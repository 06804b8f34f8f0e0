import { latin1Text, utf8 } from "../../../core/encoding/bytes.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { parseRecordKey, recordKeyPrefix } from "../../../core/record-key.ts";
import { VALUE_RANGE } from "../../../core/value-key.ts";
import { merge } from "../../../core/version/merge.ts";
import { isMetadataEntry, decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { decodeStored } from "../../../core/version/unconfirmed.ts";
import {
  storageErrorKind,
  type CopyProgress,
  type ScanRange,
  type Storage,
  type StoragePage,
  type StorageReader,
  type StorageWrite,
} from "../../../ports/storage.ts";
import { salvageClusterConfig } from "../../replica/store/stored-config.ts";
import { Directory } from "../../replica/store/directory.ts";
import { CONSENT_KEY, metaKey, decodeMeta } from "../../replica/store/meta.ts";
import { isDirectoryState } from "./directory-state.ts";
import { LOSS_KEY, lossWrite } from "./sole-copies.ts";

const PAGE = { entriesMax: 1_000, bytesMax: 4 * 1024 * 1024 };
/** All keys that start with `peer/`: "0" is the character after "/". */
const PEERS = { after: metaKey("peer/"), before: metaKey("peer0") };
/** All record keys: the byte "r", and then the partition. Large values are stored apart, in `VALUE_RANGE`. */
const RECORDS = { after: utf8("r"), before: recordKeyPrefix(PARTITION_COUNT) };

export interface SalvageCount {
  kept: number;
  /** Entries with a bad checksum or format. */
  damaged: number;
  /** Pages in which the scan met corruption, and so missed an unknown number of entries. */
  gaps: number;
}

type Entries = StoragePage["entries"];

interface Salvage {
  readonly from: StorageReader;
  readonly to: Storage;
  /** Files or log records of `from` are missing or unreadable, so a large record may have lost its metadata. */
  readonly isIncomplete?: boolean;
  /**
   * Proof, not merely no sign of loss, that `from` has every fsynced write, as when only LevelDB's `CURRENT` file is
   * damaged. Never set for a resumed salvage, whose count covers only its own run.
   */
  readonly hasAllWrites?: boolean;
  /** Given if the disk has no room for two databases. It frees the copied tables of `from`, and allows resuming. */
  readonly progress?: CopyProgress | undefined;
}

/**
 * Copies the intact content of a corrupt database into a new one, page by page with fsync. It runs at startup, called
 * by `io/level/salvage/salvage.ts`, which handles the files. It copies, in this order:
 *
 * 1. The cluster configuration and the timestamp ceiling.
 * 2. What this node remembers of its peers' data directories (`PEERS`), by which they detect their own data loss.
 * 3. The records that are stored under their own key (`RECORDS`), if their checksum is valid.
 * 4. Likewise the large records (`VALUE_RANGE`), which have only their metadata under their own key.
 *
 * What must hold: the new database never passes for the old one. A lost block may have held the newest version of any
 * key, so a record with a valid checksum can still be outdated, and nothing shows which. If n1 kept its directory id
 * and commit position (how far it has written), its peers would see no loss, and n1 would return old values in read
 * quorums. So the identity, the position and the resync progress are always left out. The next start creates a new
 * directory id and actor, and resyncs like a node that has lost its disk.
 *
 * A resync cannot restore a bucket that has no other replica. So the first batch records that writes may be lost, which
 * makes `SoleCopies` refuse such buckets. That entry is removed at the end only if nothing was lost.
 */
export async function salvageDatabase({
  from,
  to,
  isIncomplete = false,
  hasAllWrites = false,
  progress,
}: Salvage): Promise<SalvageCount> {
  const count = { kept: 0, damaged: 0, gaps: 0 };
  const ceiling = await Directory.ceilingOf(from);
  const clusterConfig = await salvageClusterConfig(from);
  // An `--accept-data-loss` from before the corruption must not cover it.
  const [consent] = await from.getMany([CONSENT_KEY]).catch(() => []);
  const entries = [
    lossWrite(),
    ...(consent === undefined ? [] : [{ key: CONSENT_KEY, value: consent }]),
    ...(ceiling === undefined ? [] : [Directory.ceilingWrite(ceiling)]),
    ...(clusterConfig === undefined ? [] : [clusterConfig]),
  ];
  // Uses fsync, because a new database may fail to open if it loses power before its first synced write.
  await to.batch(entries, { sync: true });
  // `count` is about records, so these entries get a count of their own, which is discarded.
  await copyValid(
    { from, to, range: PEERS, isValid: isPeerEntry },
    { kept: 0, damaged: 0, gaps: 0 },
  );
  const recordCopy = { from, to, progress, isValid: isRecord };
  await copyValid({ ...recordCopy, range: RECORDS, read: withoutMetadata }, count);
  // A value without metadata belongs to a removed record, and is dropped. But it is kept if the metadata may have been
  // lost, stored under a corrupted key, or freed by `progress` after the pass above.
  const hasAllMetadata =
    !isIncomplete && progress === undefined && count.gaps === 0 && count.damaged === 0;
  const read = (entries: Entries) => separatedRecords(entries, hasAllMetadata ? from : undefined);
  await copyValid({ ...recordCopy, range: VALUE_RANGE, read }, count);
  if (hasAllWrites && count.gaps === 0 && count.damaged === 0) {
    // Nothing was lost, so undo `lossWrite`. This deletes the entry, unless the old database had one too: the loss of
    // an earlier salvage may still be waiting for an operator.
    const [earlier] = await from.getMany([LOSS_KEY]);
    await to.batch([{ key: LOSS_KEY, value: earlier }], { sync: true });
  }
  return count;
}

interface Copy {
  readonly from: StorageReader;
  readonly to: Storage;
  readonly range: ScanRange;
  readonly progress?: CopyProgress | undefined;
  readonly isValid: (key: Uint8Array, value: Uint8Array) => boolean;
  /** Turns a page's entries into the ones to copy. */
  readonly read?: (entries: Entries) => Entries | Promise<Entries>;
}

/** Copies the valid entries of a key range, and adds them to `count`. It resumes where `progress` says. */
async function copyValid(
  { from, to, range, progress, isValid, read = (entries) => entries }: Copy,
  count: SalvageCount,
): Promise<void> {
  let { after } = range;
  if (progress !== undefined) {
    const done = latin1Text(progress.resumeAfter);
    if (done >= latin1Text(range.before)) return;
    if (done > latin1Text(after)) after = progress.resumeAfter;
  }
  // Terminates because keys only increase, and an empty page is the last.
  for (;;) {
    const page: StoragePage = await from.scan({ after, before: range.before }, PAGE);
    const entries = await read(page.entries);
    const intact = entries.filter(({ key, value }) => isValid(key, value));
    const writes = await mergedWith(to, intact);
    if (writes.length > 0) await to.batch(writes, { sync: true });
    count.kept += intact.length;
    count.damaged += entries.length - intact.length;
    if (page.damaged) count.gaps += 1;
    const last = page.ended ? undefined : page.entries.at(-1)?.key;
    // `progress` frees only the LevelDB tables above the last skipped key, so that no uncopied record is destroyed. The
    // page's last key stands in for that key, because `read` may have changed the keys.
    const skipped = intact.length < entries.length ? page.entries.at(-1)?.key : undefined;
    await progress?.copied(last ?? range.before, skipped);
    if (last === undefined) return;
    after = last;
  }
}

/**
 * A large record is stored as two entries: its metadata under the record key, and the full record in `VALUE_RANGE`.
 * This drops the metadata, which can be derived from the full record and must never be mistaken for it. Damaged
 * metadata stays, so that the caller counts it.
 */
function withoutMetadata(entries: Entries): Entries {
  return entries.filter(({ key, value }) => {
    const recordKey = isMetadataEntry(value) ? parseRecordKey(key) : undefined;
    return recordKey === undefined || decodeMetadataRecord(recordKey, value).kind === "damaged";
  });
}

/**
 * A separately stored value is a full record, so it is enough to restore its key. The new database stores it directly
 * under that key, which every release can read.
 *
 * @param intactDatabase where to look up each value's metadata; undefined to keep all values
 */
async function separatedRecords(
  entries: Entries,
  intactDatabase: StorageReader | undefined,
): Promise<Entries> {
  // A value's key is the byte 'v' followed by the record key.
  const records = entries.map(({ key, value }) => ({ key: key.subarray(1), value }));
  const metadata = await readUnlessCorrupt(
    intactDatabase,
    records.map(({ key }) => key),
  );
  return records.filter((_, i) => metadata === undefined || metadata[i] !== undefined);
}

/** @returns undefined if corruption prevents the read. */
async function readUnlessCorrupt(
  storage: StorageReader | undefined,
  keys: readonly Uint8Array[],
): Promise<readonly (Uint8Array | undefined)[] | undefined> {
  try {
    return await storage?.getMany(keys);
  } catch (error) {
    if (storageErrorKind(error) !== "corruption") throw error;
    return undefined;
  }
}

/**
 * Merges the records with those already in the new database, because a key can have both a record and a separately
 * stored value. An unconfirmed record, one that was written over a corrupt one, loses that mark, since the whole data
 * directory will be resynced anyway.
 */
async function mergedWith(
  to: Storage,
  intact: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[],
): Promise<readonly StorageWrite[]> {
  const existing = await to.getMany(intact.map(({ key }) => key));
  return intact.map(({ key, value }, i) => {
    const recordKey = parseRecordKey(key);
    const record = recordKey && recordOf(decodeStored(recordKey, value));
    // A peer's entry, or a record in a newer release's format, is copied as it is.
    if (recordKey === undefined || record === undefined) return { key, value };
    const before = existing[i] && decodeStored(recordKey, existing[i]);
    // A record written by a newer release cannot be merged, and is not overwritten.
    if (before?.kind === "newer") return { key, value: existing[i] };
    return { key, value: merge(recordKey, before && recordOf(before), record).bytes };
  });
}

function recordOf(stored: ReturnType<typeof decodeStored>): KvRecord | undefined {
  if (stored.kind === "record") return stored;
  return stored.kind === "unconfirmed" ? stored.record : undefined;
}

function isRecord(key: Uint8Array, value: Uint8Array): boolean {
  const recordKey = parseRecordKey(key);
  return recordKey !== undefined && decodeStored(recordKey, value).kind !== "damaged";
}

function isPeerEntry(key: Uint8Array, value: Uint8Array): boolean {
  return isDirectoryState(decodeMeta(key, value));
}
