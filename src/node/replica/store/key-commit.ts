import { assert } from "../../../core/assert.ts";
import { APPLIED, type ReplicaResponse } from "../../../core/response.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import { livenessOf, NO_EXPIRY, rowOf } from "../../../core/listing/index-row.ts";
import { recordHash } from "../../../core/merkle/record-hash.ts";
import {
  bucketOfRecordKey,
  isHistoryKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../core/record-key.ts";
import {
  isCollectable,
  isExpiredEverywhere,
  isShortLived,
} from "../../../core/version/gc-eligibility.ts";
import { merge } from "../../../core/version/merge.ts";
import { expiryTimesOf, type KvRecord } from "../../../core/version/record.ts";
import { correctedBy, staleSiblings } from "../../../core/version/stale-siblings.ts";
import { keyTextOf, type KeyText } from "../../../core/version/strong/intent.ts";
import { unconfirmedBytes } from "../../../core/version/unconfirmed.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import type { QueuedWrite } from "./commit-requests.ts";
import { indexWritesOf } from "./indexes/key-index.ts";
import type { IntentLog } from "./indexes/intent-log.ts";
import type { OpenIntents } from "./indexes/open-intents.ts";
import type { LeaseTimers } from "./leases/lease-timers.ts";
import type { StoredMetadata } from "./stored-records.ts";
import type { StoredSizes } from "./quotas/stored-sizes.ts";
import { chargeOf, type Charge } from "../../../core/usage/quota.ts";
import type { WriteHistory } from "./history/write-history.ts";
import type { ReplacedVersion } from "../../../core/key-history/entry.ts";
import { hasOrigin, replacedVersions } from "../../../core/key-history/replacement.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";

const DAMAGED: ReplicaResponse<"applied"> = { kind: "refused", reason: "damaged-record" };
const NO_TIMES: readonly number[] = [];
const FENCED: ReplicaResponse<"applied"> = { kind: "refused", reason: "expired" };

/**
 * A stored state that a write can be merged with:
 *
 * - `full`: the complete record, or undefined if the key is absent.
 * - `metadata`: a large record whose value was not read.
 * - `quarantined`: the record was found corrupt. `record` is only what has been written since, and is stored with the
 *   flag "unconfirmed". `isUnread`: that record is large, and its value was not read.
 */
export type Mergeable = Exclude<StoredMetadata, { kind: "failed" | "newer" }>;

interface KeyCommitModules {
  readonly clusterConfig?: () => Partial<Pick<ClusterConfig, "buckets">>;
  readonly intentLog: Pick<IntentLog, "note">;
  readonly intents: Pick<OpenIntents, "note">;
  readonly leases: LeaseTimers;
  readonly history: Pick<WriteHistory, "noteArrived" | "noteGap" | "noteReplaced">;
}

/**
 * All writes to one key in one batch of the `CommitQueue`. `merge` applies them in order to the stored record, and the
 * queue then reads from this object what to store, what to update in its caches and trees, and how to respond.
 *
 * The kinds of `QueuedWrite` are:
 *
 * - A client write (`isClientWrite`) or a repair from another replica: its `record` is merged, unless it is so old that
 *   it could resurrect a deleted key (`#isFenced`).
 * - A Paxos request or a maintenance task: its function `next` computes the new record.
 * - A restore (`isRestore`): it ends a quarantine with the record of a quorum of peers, undefined if they have none.
 */
export class KeyCommit {
  readonly key: RecordKey;
  readonly keyText: KeyText;
  readonly writers: QueuedWrite[];
  /** Writes rejected because a tombstone that superseded them may have been garbage-collected. Very rare. */
  #fencedWrites: Set<QueuedWrite> | undefined;
  /** The record after all writes; undefined if the key is absent. */
  merged: KvRecord | undefined;
  /** Readers may see a different result than before. A register's new promise alone is invisible to them. */
  isVisibleChange = false;
  /** The stored bytes must be replaced or removed. */
  isChanged = false;
  #wasQuarantined = false;
  /** The size of the stored record; undefined if it is corrupt or is being rewritten. */
  #replacedBytes: number | undefined;
  /** What the stored record contributes to its Merkle tree; undefined if it is corrupt. */
  replacedHash: number | undefined;
  /** What the stored record counts towards a quota; undefined if it is corrupt or is not counted. */
  replacedCharge: Charge | undefined;
  /** The times for which the expiry index may have rows of this key that `merged` does not need. */
  replacedExpiries: readonly number[] = NO_TIMES;
  /** 1 if the record has become short-lived (`isShortLived`), -1 if it has ceased to be, and otherwise 0. */
  addedShortLived = 0;
  /** Only the stored record's metadata was merged, but its values may survive. Merge again with the full record. */
  needsValues = false;
  /** The changes to the indexes of leases and of intents, if `merged` needs any. */
  indexWrites: readonly StorageWrite[] | undefined;
  /** The key's row in the listing index may differ from `row`. */
  isRowChanged = false;
  /** The versions that the writes have replaced, if the bucket keeps a history. */
  replaced: ReplacedVersion[] | undefined;
  /** The record is part of a key's history. */
  readonly isOfHistory: boolean;

  readonly #modules: KeyCommitModules;

  private constructor(first: QueuedWrite, id: KeyText, modules: KeyCommitModules) {
    this.#modules = modules;
    this.key = first.key;
    this.writers = [first];
    this.keyText = id;
    this.isOfHistory = isHistoryKey(first.key);
  }

  static group(writers: readonly QueuedWrite[], modules: KeyCommitModules): readonly KeyCommit[] {
    const byKey = new Map<string, KeyCommit>();
    for (const writer of writers) {
      const id = keyTextOf(writer.key);
      const commit = byKey.get(id);
      if (commit === undefined) byKey.set(id, new KeyCommit(writer, id, modules));
      else commit.writers.push(writer);
    }
    return [...byKey.values()];
  }

  /**
   * Merges the writes into the stored record, and sets the fields above. A quarantined key, whose record was found
   * corrupt, is merged like any other. But the corrupt record may have been newer, so the result is stored as
   * unconfirmed, and serves no reads until a restore has merged it with the peers' records.
   *
   * The stored record is not retained, because a batch of small writes may replace many large values.
   */
  merge(stored: Mergeable, fence: HlcTimestamp, sizes: Pick<StoredSizes, "covers">): void {
    const before = stored.kind === "metadata" ? stored.metadata.record : stored.record;
    this.#describeReplaced(stored, sizes);
    this.merged = before;
    this.#fencedWrites = undefined;
    this.replaced = undefined;
    for (const writer of this.writers) this.#apply(writer, fence);
    // The ids of the writes in the corrupt record are lost, so the write history is no longer complete.
    if (this.endsQuarantine) this.#modules.history.noteGap(partitionOfRecordKey(this.key));
    if (before !== undefined && this.merged === undefined)
      assert(this.writers.some(mayRemove), "merging a write never removes a record");
    this.#describeChange(before);
    const recordsValue = this.replaced !== undefined && stored.kind === "metadata";
    this.needsValues =
      recordsValue || (!this.#isIndexOnly && needsUnreadValues(stored, this.merged));
  }

  /** Keeps what the storage, the Merkle trees and the quotas need to know of the stored record. */
  #describeReplaced(stored: Mergeable, sizes: Pick<StoredSizes, "covers">): void {
    this.#wasQuarantined = stored.kind === "quarantined";
    this.#replacedBytes = storedBytesOf(stored);
    if (stored.kind === "quarantined") {
      this.replacedHash = undefined;
      this.replacedCharge = undefined;
      return;
    }
    const replaced = stored.kind === "metadata" ? stored.metadata : stored.record;
    this.replacedHash = recordHash(this.key, replaced);
    this.replacedCharge = sizes.covers(this.key) ? chargeOf(this.key, replaced) : undefined;
  }

  #apply(writer: QueuedWrite, fence: HlcTimestamp): void {
    const { record } = writer;
    if (writer.next !== undefined) {
      // On a quarantined key, `responseTo` refuses such a write.
      if (this.#wasQuarantined) return;
      const before = this.merged;
      this.#setMerged(writer.next(before));
      // Maintenance removes only what is collectable or stale.
      if (writer.isMaintenance !== true) this.#noteLoser(before, fence);
      return;
    }
    // A restore discards a quarantined register, because a merge could keep a value whose tombstone the others have
    // collected. No Paxos vote is lost: the replica casts none during a quarantine.
    if (writer.isRestore && this.#wasQuarantined && this.merged?.mode === "strong")
      this.merged = undefined;
    if (record === undefined) return;
    if (this.#isFenced(writer, record, fence)) {
      this.#fencedWrites ??= new Set();
      this.#fencedWrites.add(writer);
      return;
    }
    const base = this.#baseFor(writer);
    this.#setMerged(merge(this.key, base, record));
    this.#noteLoser(base, fence);
    // A version that arrives too late may have been read elsewhere, and this replica's acknowledgement counts for it.
    this.#noteLoser(record, fence);
    // The write history remembers the ids of applied writes, even if their record loses the merge. A register is left
    // out: one that loses may hold an abandoned proposal, whose writes were never applied.
    const { history } = this.#modules;
    if (record.mode !== "strong") history.noteArrived(this.key, record, this.merged);
    // But a copy stands in for a lost register. Its ids count as if it had come before the one that replaces it.
    else if (writer.isCopy === true) history.noteReplaced(this.key, record, this.merged);
  }

  /**
   * Notes the versions of the record that `merged` lacks. An origin shows that the bucket has a history even to a
   * replica whose configuration does not say so yet.
   */
  #noteLoser(loser: KvRecord | undefined, fence: HlcTimestamp): void {
    const { key, merged } = this;
    if (loser === undefined || merged === undefined || loser === merged || this.isOfHistory) return;
    const bucket = this.#modules.clusterConfig?.().buckets?.get(bucketOfRecordKey(key));
    if (bucket?.historySeconds === undefined && !hasOrigin(merged, merged.timestamp)) return;
    for (const each of replacedVersions(loser, merged, fence)) (this.replaced ??= []).push(each);
  }

  /** Compares `merged` with the stored record, `before`. */
  #describeChange(before: KvRecord | undefined): void {
    // The maintenance task `rewrite` stores the record as if the old one were unknown, which removes any orphaned value
    // or index entry. It skips a quarantined key: without its corrupt bytes, the key would look absent after a restart.
    const isRewritten =
      !this.#wasQuarantined && this.writers.some(({ rewrites }) => rewrites === true);
    if (isRewritten) this.#replacedBytes = undefined;
    this.isChanged = this.merged !== before || this.endsQuarantine || isRewritten;
    const isNew = this.isChanged && !isSameToReaders(before, this.merged);
    this.isVisibleChange = isNew && !this.isOfHistory;
    this.addedShortLived = isNew ? addedShortLived(before, this.merged) : 0;
    this.replacedExpiries = this.isVisibleChange ? expiryTimesOf(before) : NO_TIMES;
    // A quarantined key keeps its rows, because it is unknown which ones its corrupt record needs.
    for (const { staleExpiry } of this.writers)
      if (staleExpiry !== undefined && !this.#wasQuarantined)
        this.replacedExpiries = [...this.replacedExpiries, staleExpiry];
    const indexed = isRewritten ? "unknown" : before;
    this.indexWrites = this.isChanged ? indexWritesOf(this.key, indexed, this.merged) : undefined;
    this.isRowChanged =
      isRewritten ||
      this.#wasQuarantined ||
      (this.isChanged && livenessOf(before) !== livenessOf(this.merged));
  }

  /**
   * The record into which the write is merged: normally the stored one. But during a resync, this node's disk may be
   * old. Say it has sibling A, which B has since superseded on the other replicas, and tombstone GC has pruned the
   * version vector entry that proves it. A plain merge would revive A beside B. So the stored record first loses its
   * values up to the GC watermark `correctsUpTo` that the incoming record lacks.
   */
  #baseFor({ correctsUpTo, record }: QueuedWrite): KvRecord | undefined {
    const { key, merged } = this;
    return correctsUpTo !== undefined && merged?.mode === "siblings" && record?.mode === "siblings"
      ? correctedBy(key, merged, record, correctsUpTo)
      : merged;
  }

  /**
   * Tells the lease timers, the open intents and the write history of each step, before the batch is stored. They must
   * be current, because the response to a later Paxos prepare in the batch reads them, as for the rest of a lease.
   */
  #setMerged(merged: KvRecord | undefined): void {
    if (this.merged?.mode === "strong" && merged?.mode === "strong")
      assert(merged.promised >= this.merged.promised, "a register never takes back a promise");
    this.#modules.leases.note(this.key, this.merged, merged);
    this.#modules.intentLog.note(this.key);
    this.#modules.intents.note(this.keyText, this.merged, merged);
    this.#modules.history.noteReplaced(this.key, this.merged, merged);
    this.merged = merged;
  }

  /**
   * Whether the write is so old that it could resurrect a deleted key. Up to the write fence, tombstones may have been
   * garbage-collected, so the stored record no longer shows whether the write was superseded. Say a PUT with timestamp
   * 100 was delayed, the key was deleted at 200, and the fence is at 300. The key is absent here, and a merge would
   * store the deleted value. The replica cannot tell this from a key that was never deleted, so it refuses both.
   *
   * - A client write is refused at or below the fence. One that changes nothing is harmless, and is acknowledged.
   * - A repair ignores the fence, because anti-entropy must spread old versions. One that a member sends is never
   *   refused: tombstone GC waits for those in flight. One from a coordinator-only node, or one that this replica
   *   fetches itself, brings its own limit, and must be newer than `above`.
   * - A register is not checked here: `Replica` rejects its ballots up to the fence.
   */
  #isFenced({ above, isClientWrite }: QueuedWrite, record: KvRecord, fence: HlcTimestamp): boolean {
    if (isClientWrite === true) return this.#isFencedClientWrite(record, fence);
    return above !== undefined && this.#isFencedRepair(record, above);
  }

  #isFencedClientWrite(record: KvRecord, fence: HlcTimestamp): boolean {
    if (record.mode === "lww") return record.timestamp <= fence && this.#isNewerThanStored(record);
    if (record.mode !== "siblings") return false;
    // A `siblings` write carries a whole record, old versions included. `lastWriteAt` is the timestamp of the latest.
    return record.lastWriteAt <= fence && merge(this.key, this.merged, record) !== this.merged;
  }

  #isFencedRepair(record: KvRecord, limit: HlcTimestamp): boolean {
    if (record.mode === "siblings")
      return resurrectsSibling(this.merged, merge(this.key, this.merged, record), limit);
    if (record.mode !== "lww") return false;
    // A collectable record, such as a tombstone, resurrects nothing. Its repair must succeed, because read repair
    // writes back a tombstone that this replica has collected and others still have.
    return (
      record.timestamp <= limit && this.#isNewerThanStored(record) && !isCollectable(record, limit)
    );
  }

  /** An `lww` record that is not newer resurrects nothing. */
  #isNewerThanStored({ timestamp }: KvRecord): boolean {
    return timestamp > (this.merged?.timestamp ?? NO_TIMESTAMP);
  }

  /** All writes to the key in this batch come from the transfer of its partition, in a resync or a rebalance. */
  get isCopy(): boolean {
    return this.writers.every((writer) => writer.isCopy === true);
  }

  /**
   * All writes came from the other site of a mirror, so the result need not be sent back there. The exception is a
   * `siblings` record with marks (`RetriedWrites`). A mark lets a merge discard the duplicate versions of a write that
   * was retried. The other site may lack the mark, and so still have a duplicate.
   */
  get isMirrored(): boolean {
    if (this.merged?.mode === "siblings" && this.merged.retried.marks.length > 0) return false;
    return this.writers.every((writer) => writer.isMirrored === true);
  }

  /** The result is a tombstone from a multi-key message (`isGrouped`). Many would evict live records from the cache. */
  get isBulkDelete(): boolean {
    const { merged, writers } = this;
    return writers[0]?.isGrouped === true && merged?.mode === "lww" && merged.isDeleted;
  }

  /** Only rows of the expiry index are deleted. `merged` may then lack its values, and must not be written. */
  get #isIndexOnly(): boolean {
    return this.writers.every(isUnindex);
  }

  get endsQuarantine(): boolean {
    return this.#wasQuarantined && this.writers.some(({ isRestore }) => isRestore);
  }

  /** The record is not quarantined after this commit. */
  get isConfirmed(): boolean {
    return !this.#wasQuarantined || this.endsQuarantine;
  }

  /** A corrupt register rejects promises and accepts, because its earlier promises are unknown. */
  responseTo(writer: QueuedWrite): ReplicaResponse<"applied"> {
    if (this.#fencedWrites?.has(writer) === true) return FENCED;
    return writer.next === undefined || !this.#wasQuarantined ? APPLIED : DAMAGED;
  }

  /** The row of the listing index that goes with `write`. That of an unconfirmed record makes listings read it. */
  get row(): StorageWrite {
    return rowOf(this.key, this.isConfirmed ? livenessOf(this.merged) : NO_EXPIRY);
  }

  /** The storage write for `merged`. If a restore found that the key is absent, this removes the corrupt bytes. */
  get write(): StorageWrite | undefined {
    const { key, merged } = this;
    const replacedBytes = this.#replacedBytes;
    if (this.#isIndexOnly) {
      assert(!this.isChanged, "deleting a row of the expiry index changes no record");
      return undefined;
    }
    assert(!this.needsValues, "a record is stored only with the values that survive its merge");
    if (merged === undefined)
      return this.isChanged ? { key, value: undefined, replacedBytes } : undefined;
    return {
      key,
      value: this.isConfirmed ? merged.bytes : unconfirmedBytes(merged),
      replacedBytes,
    };
  }
}

/**
 * Whether a merge would add a sibling so old that the version vector entry which superseded it may have been pruned.
 * One that has expired on every clock is harmless, because no read returns it.
 */
function resurrectsSibling(
  stored: KvRecord | undefined,
  merged: KvRecord,
  watermark: HlcTimestamp,
): boolean {
  if (merged.mode !== "siblings") return false;
  const added = staleSiblings(merged, stored, watermark);
  return added.some(({ version }) => !isExpiredEverywhere(version, watermark));
}

/** @returns the size of the stored record; undefined if it is quarantined */
export function storedBytesOf(stored: Mergeable): number | undefined {
  if (stored.kind === "metadata") return stored.metadata.recordBytes;
  return stored.kind === "full" ? (stored.record?.bytes.length ?? 0) : undefined;
}

/** Whether the stored record has values that were not read, and that may be part of the merge's result. */
function needsUnreadValues(stored: Mergeable, merged: KvRecord | undefined): boolean {
  if (stored.kind === "metadata") return !replaces(merged, stored.metadata.record);
  return stored.kind === "quarantined" && stored.isUnread === true;
}

/** Whether `merged` keeps nothing of `before` except its list of recent writes, so the old value need not be read. */
function replaces(merged: KvRecord | undefined, before: KvRecord): boolean {
  return merged === undefined || (merged.mode === "lww" && merged.timestamp > before.timestamp);
}

/** The removal of a record does not count. */
function addedShortLived(before: KvRecord | undefined, after: KvRecord | undefined): number {
  if (after === undefined) return 0;
  return Number(isShortLived(after)) - Number(before !== undefined && isShortLived(before));
}

function isUnindex({ staleExpiry }: QueuedWrite): boolean {
  return staleExpiry !== undefined;
}

function mayRemove(writer: QueuedWrite): boolean {
  return writer.isRestore || writer.next !== undefined;
}

function isSameToReaders(before: KvRecord | undefined, after: KvRecord | undefined): boolean {
  if (before?.mode !== "strong" || after?.mode !== "strong") return false;
  return (
    before.timestamp === after.timestamp &&
    (before.sharesValueWith(after) || before.registerValue?.digest === after.registerValue?.digest)
  );
}
