import { copyBytes, latin1Text } from "../../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { Mode } from "../../../core/buckets/bucket.ts";
import type { ScanPage } from "../../../core/messages/scan.ts";
import {
  bucketOfRecordKey,
  isHistoryKey,
  parseRecordKey,
  recordKeyPrefix,
  type RecordKey,
} from "../../../core/record-key.ts";
import { sharedBucket, isSourceOf, type Copy } from "../../../core/resync/sources.ts";
import { hasNoValue } from "../../../core/version/gc-eligibility.ts";
import { decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import { merge } from "../../../core/version/merge.ts";
import { recordOf, type KvRecord } from "../../../core/version/record.ts";
import {
  correctionOf,
  mergeCorrections,
  type Correction,
} from "../../../core/version/stale-siblings.ts";
import { NO_BALLOT, type Ballot } from "../../../core/version/strong/ballot.ts";
import type { MetadataStorage } from "../../../ports/storage.ts";
import type { Worker } from "../../background/worker.ts";
import { metadataPages } from "../../replica/metadata-pages.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import type { MaintenanceTask } from "../../replica/store/commit-requests.ts";
import { rangeOf } from "./scan-server.ts";
import { keyWatermark, mirrorOfKey } from "../../../core/mirror/mirror.ts";
import { changedAt } from "../../../core/merkle/record-hash.ts";

// Keeps deleted keys from coming back when a node copies a partition from other replicas, its sources. A copy is either
// a resync after data loss, or an inbound transfer in a rebalance. `Copier` passes each page of a source's records to
// `comparePage`, and calls `purge` at the end. `LocalOnlyKeys` has an example and the safety conditions.
//
// A member first raises its write fence, and rejects client writes up to it. Once anti-entropy has spread the older
// ones, its GC watermark follows: tombstones up to that may be collected. So `highestFence` is only a coarse filter for
// finding candidates, and the sources' watermarks decide what is purged.

/** The page size for reading the local data directory. */
const LOCAL_PAGE = { entriesMax: 1_000, bytesMax: 256 * 1024 };

/** Failures that do not block the copy: a corrupt record stays quarantined, and a newer release's record is kept. */
const TOLERATED_FAILURES: ReadonlySet<string> = new Set(["damaged-record", "newer-record"]);

export interface LocalOnlyKeysModules {
  readonly clusterConfig: () => ClusterConfig;
  readonly commits: Pick<CommitQueue, "maintain">;
  /** The highest write fence of any member. No record with a higher timestamp has ever been garbage-collected. */
  readonly highestFence: () => HlcTimestamp;
  /**
   * `applied` returns the watermark if it holds for `siblings` records too, and otherwise `NO_TIMESTAMP`. One that was
   * reached under a release up to 0.7.0 does not, because those releases did not always compare such records.
   */
  readonly siblingsLimit: { applied(watermark: HlcTimestamp): HlcTimestamp };
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
}

/** A source's records in one key range of a partition, or of one bucket in it. */
interface Page {
  readonly partition: number;
  readonly bucket: BucketName | undefined;
  readonly after: RecordKey | undefined;
  /** undefined if this is the last page. */
  readonly through: RecordKey | undefined;
  readonly entries: ScanPage["entries"];
}

interface Source {
  readonly peer: NodeId;
  /** The peer's own GC watermark; undefined if the peer is itself out of sync. */
  readonly watermark: HlcTimestamp | undefined;
}

/** A local key that a source lacks. For `siblings`, `correction` lists the values that differ. */
interface Difference {
  readonly key: RecordKey;
  correction?: Correction | undefined;
  /** In a mirrored `lww` bucket: the source lacks the local version, but has this earlier one. */
  older?: KvRecord | undefined;
}

/** A local key that may be purged, because the sources in `lackedBy` lack it. */
interface Candidate extends Difference {
  readonly mode: Mode;
  readonly lackedBy: Set<NodeId>;
  /** The highest GC watermark of those sources. */
  watermark: HlcTimestamp;
}

/**
 * Whether the partition may have local keys that the other replicas have removed, so that a copy needs `LocalOnlyKeys`.
 * False if the partition is empty, or if tombstone GC has never run and no bucket name was reused.
 */
export async function mayHaveCollectedKeys(
  partition: number,
  { clusterConfig, highestFence, storage }: LocalOnlyKeysModules,
): Promise<boolean> {
  // Only a bucket that was created after some bucket's removal has an entry in `generations`.
  const mayHaveReusedName = (clusterConfig().removals?.generations.size ?? 0) > 0;
  if (highestFence() === NO_TIMESTAMP && !mayHaveReusedName) return false;
  const range = { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
  const { entries } = await storage.scanMetadata(range, { entriesMax: 1, bytesMax: 1 });
  return entries.length > 0;
}

/**
 * Finds and purges the keys of a partition that are stored locally but not on its sources, the replicas from which
 * `Copier` is copying it. Merging the sources' records cannot remove such a key, because they have no tombstone left.
 *
 * Say a key is written on Monday and deleted on Tuesday, and all replicas collect its tombstone on Wednesday. On
 * Thursday, n1's disk is restored from Monday's backup. Unless n1 purges the value, read repair spreads it again.
 *
 * What must hold: a local record is purged only if both of these are true. Otherwise it may be the last copy of a
 * write.
 *
 * - Every source that was copied lacks it, and was in sync. A source that is out of sync may have lost it.
 * - It is no newer than the local GC watermark of a source that lacked it while in sync, even if that source's scan
 *   failed later. Up to its watermark, a replica has every record that any replica has, unless the key was deleted. A
 *   newer record may be a write that has only reached this node. The commit queue tests this again on the stored
 *   record, so a write that arrives meanwhile survives.
 *
 * A record of an earlier bucket of the same name needs no watermark. A resync recognises it by its age (`creationOf`),
 * or by its different mode.
 */
export class LocalOnlyKeys {
  readonly #self: NodeId;
  readonly #modules: LocalOnlyKeysModules;
  readonly #copier: Pick<Worker, "isStopped">;
  readonly #candidates = new Map<string, Candidate>();

  constructor(self: NodeId, modules: LocalOnlyKeysModules, copier: Pick<Worker, "isStopped">) {
    this.#self = self;
    this.#modules = modules;
    this.#copier = copier;
  }

  /**
   * Compares a source's page with the local keys in its range, and remembers those that the source lacks.
   *
   * @returns false if the page lacks a local key and the source is out of sync, and so may have lost the key.
   * The caller then treats the source as failed.
   */
  async comparePage(page: Page, { peer, watermark }: Source): Promise<boolean> {
    for await (const difference of this.#differences(page)) {
      const { key, older } = difference;
      const clusterConfig = this.#modules.clusterConfig();
      // The peer should already have the key, and both nodes must be its replicas. Otherwise a gap means nothing.
      if (!isSourceOf(clusterConfig, key, peer)) continue;
      const bucket = sharedBucket(clusterConfig, key, [this.#self, peer]);
      if (bucket === undefined) continue;
      const mode = isHistoryKey(key) ? "lww" : bucket.mode;
      // An out-of-sync source proves nothing. Its older version is ignored, but a key that it lacks fails the page.
      if (watermark === undefined && older !== undefined) continue;
      if (watermark === undefined) return false;
      this.#addCandidate(difference, mode, { peer, watermark });
    }
    return true;
  }

  /** Combines what one more source lacks of a key with what the earlier ones lack. */
  #addCandidate(
    { key, correction, older }: Difference,
    mode: Mode,
    { peer, watermark }: Source & { readonly watermark: HlcTimestamp },
  ): void {
    const id = latin1Text(key);
    const candidate: Candidate = this.#candidates.get(id) ?? {
      key,
      mode,
      lackedBy: new Set(),
      watermark,
    };
    // A `siblings` value is removed only if every source so far lacks it.
    candidate.correction =
      correction && mergeCorrections(candidate.correction ?? correction, correction);
    if (older !== undefined) candidate.older = merge(key, candidate.older, older);
    candidate.lackedBy.add(peer);
    candidate.watermark = Math.max(candidate.watermark, watermark) as HlcTimestamp;
    this.#candidates.set(id, candidate);
  }

  /**
   * Removes what all sources in `copied` lack, up to their GC watermark:
   *
   * - An `lww` record is deleted.
   * - A `strong` register loses its value, but keeps its promise.
   * - A `siblings` record loses each value that they lack, even if the key has been written again. It gets back the
   *   sources' values that the removed ones had superseded.
   * - In an `lww` bucket that is mirrored to another cluster, the local version is replaced by the sources' older one.
   *   An old disk can bring back an unacknowledged write that no running replica had. The other cluster may drop a
   *   version that old, so keeping it here could leave the two clusters different for ever.
   *
   * @param isInbound the copy is an inbound transfer, not a resync
   * @returns false if a purge failed
   */
  async purge(
    copied: ReadonlySet<NodeId>,
    { isInbound }: Pick<Copy, "isInbound">,
  ): Promise<boolean> {
    const { commits, clusterConfig } = this.#modules;
    for (const candidate of this.#candidates.values()) {
      const { key, mode, lackedBy } = candidate;
      // A register may be discarded only if the sources that lack it overlap every majority. They may not if this node
      // was a replica before: when N is lowered from 5 to 3, n1 counts its own data, and may copy only from n2 and n3.
      // A value that n1, n4 and n5 have decided is on neither, and must stay.
      if (mode === "strong" && isInbound && isSourceOf(clusterConfig(), key, this.#self)) continue;
      const sources = [...copied].filter((peer) => isSourceOf(clusterConfig(), key, peer));
      if (!sources.every((peer) => lackedBy.has(peer))) continue;
      // Purging up to the bucket's creation undoes a salvage, so it applies only to a resync.
      const createdAt = isInbound ? NO_TIMESTAMP : creationOf(clusterConfig(), key);
      const watermark = Math.max(this.#watermarkFor(candidate), createdAt) as HlcTimestamp;
      if (createdAt > NO_TIMESTAMP) {
        // A record of another mode can only belong to an earlier bucket of the same name.
        const canPurge = (record: KvRecord): boolean => record.mode !== mode;
        const purged = await commits.maintain({ kind: "purge", key, canPurge });
        if (purged.kind !== "ok" && !TOLERATED_FAILURES.has(purged.reason)) return false;
      }
      const response = await commits.maintain(removalOf({ ...candidate, watermark }));
      if (response.kind !== "ok" && !TOLERATED_FAILURES.has(response.reason)) return false;
    }
    return true;
  }

  /** The sources' GC watermark, as far as it applies to the key's mode and, if it has one, its bucket's mirror. */
  #watermarkFor({ key, mode, watermark }: Candidate): HlcTimestamp {
    const { clusterConfig, siblingsLimit } = this.#modules;
    const modeWatermark = mode === "siblings" ? siblingsLimit.applied(watermark) : watermark;
    return keyWatermark(clusterConfig(), key, modeWatermark);
  }

  /** The local keys in the page's range that the page lacks, and that are old enough to have been garbage-collected. */
  async *#differences({
    partition,
    bucket,
    after,
    through,
    entries,
  }: Page): AsyncIterable<Difference> {
    const { clusterConfig, highestFence, storage } = this.#modules;
    const remoteRecords = new Map(entries.map(({ key, record }) => [latin1Text(key), record]));
    const fullRange = rangeOf(partition, bucket);
    // Appending 0 includes the page's last key, which can differ although the source has it (see below).
    const before = through === undefined ? fullRange.before : Uint8Array.of(...through, 0);
    const range = { after: after ?? fullRange.after, before };
    for await (const localPage of metadataPages(storage, range, LOCAL_PAGE)) {
      if (this.#copier.isStopped) return;
      for (const { key: bytes, value } of localPage) {
        const key = parseRecordKey(bytes);
        if (key === undefined) continue;
        const remote = remoteRecords.get(latin1Text(key));
        if (remote !== undefined && this.#rulesOutRemoval(key, remote)) continue;
        const decoded = decodeMetadataRecord(key, value);
        const local = decoded.kind === "metadata" ? decoded.record : undefined;
        // A first filter: nothing newer can have been removed. `purge` applies the exact limit.
        const removedUpTo = Math.max(
          highestFence(),
          creationOf(clusterConfig(), key),
        ) as HlcTimestamp;
        if (remote?.mode === "lww") {
          // The bytes are copied, so that the record does not keep its whole page in memory.
          if (isRevertible(local, remote, removedUpTo))
            yield { key, older: recordOf(key, copyBytes(remote.bytes)) };
        } else if (local?.mode === "siblings") {
          const correction = correctionOf(local, remote, removedUpTo);
          if (correction !== undefined) yield { key, correction };
        } else if (isLocalOnly(local, remote, removedUpTo)) {
          yield { key };
        }
      }
    }
  }

  /** Whether the source's record shows, without a comparison, that nothing of the local one is to be removed. */
  #rulesOutRemoval(key: RecordKey, remote: KvRecord): boolean {
    const { clusterConfig, highestFence } = this.#modules;
    // A `siblings` record is compared value by value.
    if (remote.mode === "siblings") return false;
    // A mirrored `lww` record may be reverted to the source's older version (see `purge`).
    if (remote.mode === "lww") return mirrorOfKey(clusterConfig(), key) === undefined;
    // A register that has no value on the source counts as absent there.
    return !isEmptyRegister(remote, highestFence());
  }
}

/** Whether the local `lww` version is newer than the source's, and yet old enough to have been removed there. */
function isRevertible(
  local: KvRecord | undefined,
  remote: KvRecord,
  removedUpTo: HlcTimestamp,
): boolean {
  return (
    local?.mode === "lww" && local.timestamp > remote.timestamp && local.timestamp <= removedUpTo
  );
}

/** Whether the source lacks the local record, and may have removed it. `local` is undefined if it is unreadable. */
function isLocalOnly(
  local: KvRecord | undefined,
  remote: KvRecord | undefined,
  removedUpTo: HlcTimestamp,
): boolean {
  // An unreadable record has no timestamp to test.
  if (local === undefined) return remote === undefined;
  // The source lacks a register if it has not accepted its ballot or a later one.
  const isLacked =
    local.mode === "strong" ? local.accepted > acceptedBy(remote) : remote === undefined;
  return isLacked && changedAt(local) <= removedUpTo;
}

/**
 * When the key's bucket was created. An older record that no source has belongs to a removed bucket of the same name:
 * this node had purged it, but a salvage brought it back. A mirror's records may be older than their bucket, so a
 * mirror gets `NO_TIMESTAMP`.
 */
function creationOf({ mirrors, removals }: ClusterConfig, key: RecordKey): HlcTimestamp {
  if (removals === undefined) return NO_TIMESTAMP;
  const name = bucketOfRecordKey(key);
  const wallMs = mirrors?.has(name) === true ? undefined : removals.createdAtMs.get(name);
  return wallMs === undefined ? NO_TIMESTAMP : timestampOfMs(wallMs);
}

/**
 * Whether a source's record is a register without a value, or with one that had expired by `fence`. Having the key then
 * proves nothing: the source may have collected the register, and stored it again only to record a Paxos promise.
 */
function isEmptyRegister(record: KvRecord, fence: HlcTimestamp): boolean {
  return record.mode === "strong" && hasNoValue(record, fence);
}

function acceptedBy(record: KvRecord | undefined): Ballot {
  return record?.mode === "strong" ? record.accepted : NO_BALLOT;
}

/** The task for the commit queue; `purge` lists the cases. `siblings` values are removed only by a correction. */
function removalOf({ key, mode, correction, older, watermark }: Candidate): MaintenanceTask {
  if (older !== undefined) return { kind: "revert", key, record: older, watermark };
  if (correction !== undefined) return { kind: "correct", key, correction, watermark };
  const isOld = (record: KvRecord): boolean =>
    record.mode === mode && mode !== "siblings" && changedAt(record) <= watermark;
  return mode === "strong"
    ? { kind: "discard", key, canDiscard: isOld }
    : { kind: "purge", key, canPurge: isOld };
}
