import { assert } from "../../../core/assert.ts";
import { changeKey, changeValue, expiryKey, mirroredName } from "../../../core/changes/log-key.ts";
import { LogMarks, type LogMark } from "../../../core/changes/log-marks.ts";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketOfRecordKey,
  keyOfRecordKey,
  parseRecordKey,
  recordKeysOf,
  type RecordKey,
} from "../../../core/record-key.ts";
import { expiryTimesOf, type KvRecord } from "../../../core/version/record.ts";
import type { Clock } from "../../../ports/clock.ts";
import { PLACEHOLDER_VALUE, type Storage, type StorageWrite } from "../../../ports/storage.ts";
import type { KeyCommit } from "./key-commit.ts";
import { damagedEntry, decodeMeta, encodeMeta, metaKey } from "./meta.ts";
import { bucketWatermark, type Mirror, type MirrorConfig } from "../../../core/mirror/mirror.ts";

const STATE_KEY = metaKey("changes");
/**
 * How many entry numbers are reserved by one write of the state. A restart skips the unused ones, and they count
 * towards the length of the log, so this must be far below the limit on that length (5 million, in `log-keeper.ts`).
 */
const RESERVED_NUMBERS = 10_000;
/** The assumed maximum by which other nodes' clocks are ahead of this one. */
const CLOCK_SKEW_MS = 60_000;

/** The logging state of one bucket in this data directory. The field names are part of the disk format. */
export interface BucketLog {
  /** The configuration version in which the bucket's change feed was enabled. */
  readonly since: number;
  /** The number of the first entry that is still kept. */
  readonly from: number;
  /** No change before entry `from` has a higher timestamp, so the log has every change above this one. */
  readonly stamp: HlcTimestamp;
  /** False until the values from before logging began have been added to the expiry index. */
  readonly knowsExpiries: boolean;
}

/** Stored as JSON, so the field names are part of the disk format. */
interface State {
  /** The highest reserved entry number. No entry has a higher one. */
  readonly lease: number;
  readonly buckets: Readonly<Record<string, BucketLog>>;
  /** Records up to this timestamp may have been copied here, by a resync or a rebalance, without a log entry. */
  readonly skipped: HlcTimestamp;
  /** By partition: the value of `skipped` when its copy finished. */
  readonly copied: Readonly<Record<string, HlcTimestamp>>;
  /** A sparse index from timestamps to entry numbers, for subscribers that resume by timestamp. */
  readonly marks: readonly LogMark[];
  /**
   * Absent if the expiry index may have rows of replaced values. Releases up to 0.10.0 leave such rows, and also drop
   * this field, so the index is cleaned up again after a rollback.
   */
  readonly cleanups?: Cleanups;
}

/** The numbers of the last cleanup of the expiry index that was requested, and of the last that was completed. */
interface Cleanups {
  readonly requested: number;
  readonly completed: number;
}

export interface CleanupRequest {
  readonly number: number;
  /** The rows of buckets with a change feed must be checked too. */
  readonly includesFeeds: boolean;
}

const NEVER_CLEANED: Cleanups = { requested: 1, completed: 0 };
const CLEAN: Cleanups = { requested: 1, completed: 1 };

interface StagedEntries {
  readonly writes: readonly StorageWrite[];
  /** The batch needs an fsync, or an entry number could be used twice. */
  readonly sync: boolean;
}

/** What a commit does to a key. */
type Change = Pick<KeyCommit, "isCopy" | "isVisibleChange" | "key" | "merged"> & {
  readonly isMirrored?: boolean;
  readonly replacedExpiries?: readonly number[];
};

const NOTHING: StagedEntries = { writes: [], sync: false };

interface ChangeLogModules {
  readonly clock: Pick<Clock, "wallMs">;
  readonly clusterConfig?: () => MirrorConfig;
  readonly storage: Storage;
}

/**
 * Logs which keys change on this replica, in the buckets that have a change feed. The commit queue calls `stage` for
 * every batch, so an entry is stored atomically with its record. An entry has only a number and the key. `LogReader`
 * serves the entries to subscribers, and `LogKeeper` truncates the logs. See docs/design/009-changes.md.
 *
 * `stage` also maintains the expiry index, which lists keys by when their TTL ends, so that expiries can be logged too.
 * Invariant: in a bucket with a feed, every stored value whose expiry has yet to be logged has a row. A row is deleted
 * before it is due only in a batch that leaves its key without a value of that expiry time, or its bucket without a feed.
 *
 * What must hold: an entry number is never used twice, even after a power loss has undone entries without fsync. A
 * subscriber that has read up to 500 resumes at 501, and would miss a new change that got the number 499. So numbers
 * are reserved in blocks with fsync, and a restart continues above the reserved ones (`State.lease`).
 *
 * The log has one deliberate gap. Old `lww` records that a resync or a rebalance copies here get no entry, or
 * subscribers would receive the whole partition again. Say that partition 7 is copied, and records up to timestamp 200
 * are skipped (`State.skipped`). When the copy ends, 200 is noted for partition 7 (`State.copied`). For that partition,
 * this log then serves only subscribers that already have everything up to 200 ({@link unloggedUpTo}).
 */
export class ChangeLog {
  /** Called when {@link pendingCleanup} has changed. */
  onCleanupNeeded: () => void = () => {};
  readonly #modules: ChangeLogModules;
  readonly #logged: Map<BucketName, BucketLog>;
  readonly #skippedByPartition: Map<number, HlcTimestamp>;
  readonly #marks: LogMarks;
  /**
   * A bucket becomes ready once the batches that were staged before its logging began are stored, because those have no
   * entries for it. After a restart no such batch is left, so all are ready.
   */
  readonly #ready: Set<BucketName>;
  #cleanups: Cleanups;
  /** The earliest expiry time of the rows that were staged since the last stored batch, and of those stored. */
  readonly #earliestExpiryMs = { staged: Infinity, stored: Infinity };
  #skippedUpTo: HlcTimestamp;
  #reservedTo: number;
  /** The value on disk. It is behind `#reservedTo` until a batch with the new state has succeeded. */
  #storedReservedTo: number;
  /** The value in the current batch; undefined if that batch does not write the state. */
  #stagedReservedTo: number | undefined;
  /** The last number assigned. Its entry may not be stored yet. */
  #lastAssigned: number;
  /** The value of `#lastAssigned` when the latest batch was stored. */
  #end: number;
  /** The lowest local GC watermark of the other members. Up to it, they have every version that any replica has. */
  #watermarkOfOthers: () => HlcTimestamp = () => NO_TIMESTAMP;

  private constructor(modules: ChangeLogModules, state: State) {
    this.#modules = modules;
    this.#logged = new Map(Object.entries(state.buckets) as [BucketName, BucketLog][]);
    this.#skippedByPartition = new Map(
      Object.entries(state.copied).map(([at, to]) => [Number(at), to]),
    );
    this.#marks = new LogMarks(state.marks, this.#timestampUpperBound());
    this.#ready = new Set(this.#logged.keys());
    this.#cleanups = state.cleanups ?? NEVER_CLEANED;
    this.#skippedUpTo = state.skipped;
    this.#storedReservedTo = state.lease;
    this.#reservedTo = state.lease;
    this.#lastAssigned = state.lease;
    this.#end = state.lease;
  }

  /** @throws KvError `directory-damaged` */
  static async open(modules: ChangeLogModules): Promise<ChangeLog> {
    const [bytes] = await modules.storage.getMany([STATE_KEY]);
    // Without a stored state, numbering starts at the wall clock's milliseconds. A crash may have lost the first state
    // after entries were numbered, and a fixed start would then repeat their numbers.
    const lease = modules.clock.wallMs();
    const nothing = { lease, buckets: {}, skipped: NO_TIMESTAMP, copied: {}, marks: [] };
    const state = bytes === undefined ? { ...nothing, cleanups: CLEAN } : parseState(bytes);
    return new ChangeLog(modules, state);
  }

  /** No stored entry has a higher number, and every future entry does. It never decreases, even across restarts. */
  get end(): number {
    return this.#end;
  }

  /**
   * The position after everything logged so far. `from - 1` is higher if logging began while a batch was in progress.
   */
  endOf({ from }: BucketLog): number {
    return Math.max(from - 1, this.#end);
  }

  get buckets(): ReadonlyMap<BucketName, BucketLog> {
    return this.#logged;
  }

  /** Whether the log covers every write to the bucket since its logging began. */
  isReady(name: BucketName): boolean {
    return this.#ready.has(name);
  }

  /** Called once the state that lists these buckets is stored, and therefore all earlier batches are too. */
  onReady(names: readonly BucketName[]): void {
    for (const name of names) if (this.#logged.has(name)) this.#ready.add(name);
  }

  /** The work that `ExpiryCleanup` has to do; undefined if the expiry index has no stale rows. */
  get pendingCleanup(): CleanupRequest | undefined {
    const { requested, completed } = this.#cleanups;
    return completed < requested
      ? { number: requested, includesFeeds: completed === 0 }
      : undefined;
  }

  /** @returns the state to store */
  onCleanedUp({ number, includesFeeds }: CleanupRequest): StorageWrite {
    const { requested, completed } = this.#cleanups;
    // A scan that was interrupted by a rollback has an outdated request, which must not settle the current one.
    const isCurrent = number <= requested && includesFeeds === (completed === 0);
    if (isCurrent) this.#cleanups = { requested, completed: Math.max(completed, number) };
    return this.#stateWrite();
  }

  /** The earliest expiry time that commits have added to the index since the last call; Infinity if there is none. */
  takeEarliestExpiryMs(): number {
    const { stored } = this.#earliestExpiryMs;
    this.#earliestExpiryMs.stored = Infinity;
    return stored;
  }

  setWatermarkOfOthers(othersWatermark: () => HlcTimestamp): void {
    this.#watermarkOfOthers = othersWatermark;
  }

  /**
   * Whether a subscriber can resume from this position. No entry need have that number: numbers are never reused, so
   * every later change is above it.
   */
  canResumeFrom(logged: BucketLog, number: number): boolean {
    return number >= logged.from - 1 && number <= this.endOf(logged);
  }

  /**
   * The timestamp up to which records of the partition were copied here without a log entry. This log is complete only
   * for a subscriber that already has everything up to it.
   */
  unloggedUpTo(partition: number, bucket: BucketName): HlcTimestamp {
    const copied = this.#skippedByPartition.get(partition) ?? NO_TIMESTAMP;
    // While this site receives the bucket, `stage` skips none of its records, so the gap ends no later than
    // `inbound.start`, when it began to receive. The result is capped like the bucket's GC watermark, which is where
    // subscribers get the timestamp that it is compared with.
    const start = this.#mirrorOf(bucket)?.inbound?.start ?? copied;
    return this.watermarkOf(bucket, start < copied ? start : copied);
  }

  /** The bucket's GC watermark, given the cluster's. It is lower while older records can still arrive from a mirror. */
  watermarkOf(bucket: BucketName, watermark: HlcTimestamp): HlcTimestamp {
    return bucketWatermark(this.#mirrorOf(bucket), watermark);
  }

  #mirrorOf(bucket: BucketName): Mirror | undefined {
    return this.#modules.clusterConfig?.().mirrors?.get(bucket);
  }

  /**
   * The entry after which to resume for a subscriber that has every change up to the timestamp `receivedUpTo`.
   * @returns undefined if the log does not go back that far.
   */
  resumeAfter({ from, stamp }: BucketLog, receivedUpTo: HlcTimestamp): number | undefined {
    if (stamp > receivedUpTo) return undefined;
    return Math.max(from - 1, this.#marks.lastPositionUpTo(receivedUpTo) ?? 0);
  }

  /**
   * Logs exactly the buckets that have a change feed.
   * @returns the state to store; undefined if nothing changed
   */
  onConfig({ buckets }: Pick<ClusterConfig, "buckets">): StorageWrite | undefined {
    let hasChanged = false;
    for (const name of this.#logged.keys()) {
      if (buckets.get(name)?.changesSince !== undefined) continue;
      hasChanged = this.#logged.delete(name);
      this.#ready.delete(name);
    }
    if (hasChanged) {
      this.#cleanups = { ...this.#cleanups, requested: this.#cleanups.requested + 1 };
      this.onCleanupNeeded();
    }
    for (const [name, { changesSince: since }] of buckets) {
      if (since === undefined || this.#logged.get(name)?.since === since) continue;
      this.#logged.set(name, {
        since,
        from: this.#lastAssigned + 1,
        stamp: this.#timestampUpperBound(),
        knowsExpiries: false,
      });
      this.#ready.delete(name);
      hasChanged = true;
    }
    return hasChanged ? this.#stateWrite() : undefined;
  }

  /**
   * Updates the logging state of a bucket.
   * @returns the state to store
   */
  update(name: BucketName, fields: Partial<BucketLog>): StorageWrite | undefined {
    const logged = this.#logged.get(name);
    if (logged === undefined) return undefined;
    this.#logged.set(name, { ...logged, ...fields });
    return this.#stateWrite();
  }

  /**
   * Truncates the log up to and including this entry.
   * @returns the state to store before deleting the entries
   */
  truncate(name: BucketName, number: number): StorageWrite | undefined {
    const logged = this.#logged.get(name);
    if (logged === undefined || logged.from > number) return undefined;
    assert(number <= this.#end, "only stored entries are truncated");
    const upTo = Math.max(logged.stamp, this.#marks.highestUpTo(number)) as HlcTimestamp;
    return this.update(name, { from: number + 1, stamp: upTo });
  }

  /**
   * Records a copied partition.
   * @returns the state to store before the copy is used; undefined without change feeds
   */
  onCopied(partition: number): StorageWrite | undefined {
    if (this.#logged.size === 0) return undefined;
    this.#skippedByPartition.set(partition, this.#skippedUpTo);
    return this.#stateWrite();
  }

  /**
   * The log entries for a batch of records.
   * @param expired keys with a value that has expired since the last batch
   * @param metadata the other writes of the batch, which precede the returned ones
   */
  stage(
    commits: readonly Change[],
    expired: readonly RecordKey[],
    metadata: readonly Pick<StagedEntries, "writes">[],
  ): StagedEntries {
    this.#stagedReservedTo = undefined;
    if (this.#logged.size === 0 && this.pendingCleanup === undefined) return NOTHING;
    const writes: StorageWrite[] = [];
    for (const commit of commits) this.#stageExpiries(commit, writes);
    if (this.#logged.size === 0) return { writes, sync: false };
    const now = timestampOfMs(this.#modules.clock.wallMs());
    const othersWatermark = this.#watermarkOfOthers();
    let skipped = this.#skippedUpTo;
    for (const commit of commits) {
      const { key, isCopy, isVisibleChange, merged } = commit;
      if (!isVisibleChange || merged === undefined || wasNeverWritten(merged)) continue;
      const bucket = bucketOfRecordKey(key);
      if (!this.#logged.has(bucket)) continue;
      const isLww = merged.mode === "lww";
      const mirror = this.#mirrorOf(bucket);
      // Skip a copied version that is so old that the other replicas have logged it. In a bucket that receives mirrored
      // records (`inbound`), age proves nothing: they can arrive with any timestamp.
      if (isCopy && isLww && merged.timestamp <= othersWatermark && mirror?.inbound === undefined) {
        skipped = othersWatermark;
        continue;
      }
      // Only in an `lww` bucket does every change increase the record's timestamp.
      const changedAt = isLww ? merged.timestamp : now;
      // In a two-way mirror both sites take writes. The flag keeps a change from being sent back to where it came from.
      const isMirrored = mirror?.role === "two-way" && commit.isMirrored === true;
      writes.push(this.#entry(bucket, key, changedAt, isMirrored));
    }
    for (const key of expired) {
      const bucket = bucketOfRecordKey(key);
      // Flagged, so that it is not sent to the other site, which expires the value by its own clock.
      const isMirrored = this.#mirrorOf(bucket)?.role === "two-way";
      if (this.#logged.has(bucket)) writes.push(this.#entry(bucket, key, now, isMirrored));
    }
    const needsNumbers = this.#lastAssigned > this.#storedReservedTo;
    const hasSkippedMore = skipped > this.#skippedUpTo;
    // A state that is in the batch already has waited in the queue, and may reserve fewer numbers.
    const hasOlderState = metadata.some((put) => put.writes.some(({ key }) => key === STATE_KEY));
    const needsStateWrite = needsNumbers || hasSkippedMore || hasOlderState;
    if (!needsStateWrite) return { writes, sync: false };
    this.#skippedUpTo = Math.max(this.#skippedUpTo, skipped) as HlcTimestamp;
    writes.push(this.#stateWrite());
    this.#stagedReservedTo = this.#reservedTo;
    return { writes, sync: true };
  }

  /** Call this when the batch with the entries from {@link stage} has been stored. */
  stored(): void {
    this.#end = this.#lastAssigned;
    this.#storedReservedTo = this.#stagedReservedTo ?? this.#storedReservedTo;
    const earliest = this.#earliestExpiryMs;
    earliest.stored = Math.min(earliest.stored, earliest.staged);
    earliest.staged = Infinity;
  }

  /** Appends the writes that make the key's rows in the expiry index match its new record. */
  #stageExpiries(
    { isVisibleChange, key, merged, replacedExpiries }: Change,
    writes: StorageWrite[],
  ): void {
    const times = expiryTimesOf(merged);
    if (times.length === 0 && (replacedExpiries?.length ?? 0) === 0) return;
    const isLogged = this.#logged.has(bucketOfRecordKey(key));
    // Without a feed the key has no rows, except those that await a cleanup.
    if (!isLogged && this.pendingCleanup === undefined) return;
    for (const expiresAt of replacedExpiries ?? []) {
      const isNeeded = isLogged && times.includes(expiresAt);
      if (!isNeeded) writes.push({ key: expiryKey(expiresAt, key), value: undefined });
    }
    if (!isLogged || !isVisibleChange) return;
    for (const expiresAt of times) {
      writes.push({ key: expiryKey(expiresAt, key), value: PLACEHOLDER_VALUE, replacedBytes: 0 });
      this.#earliestExpiryMs.staged = Math.min(this.#earliestExpiryMs.staged, expiresAt);
    }
  }

  #entry(
    bucket: BucketName,
    key: RecordKey,
    timestamp: HlcTimestamp,
    isMirrored: boolean,
  ): StorageWrite {
    this.#lastAssigned += 1;
    this.#marks.add(this.#lastAssigned, timestamp);
    const name = changeKey(bucket, this.#lastAssigned);
    const value = changeValue(isMirrored ? mirroredName(name) : name, keyOfRecordKey(key));
    // The key is new, so it replaces nothing in the storage.
    return { key: name, value, replacedBytes: 0 };
  }

  /** An upper bound on all timestamps assigned so far, on any node. */
  #timestampUpperBound(): HlcTimestamp {
    return timestampOfMs(this.#modules.clock.wallMs() + CLOCK_SKEW_MS);
  }

  #stateWrite(): StorageWrite {
    if (this.#lastAssigned >= this.#reservedTo)
      this.#reservedTo = this.#lastAssigned + RESERVED_NUMBERS;
    const state: State = {
      lease: this.#reservedTo,
      buckets: Object.fromEntries(this.#logged),
      skipped: this.#skippedUpTo,
      copied: Object.fromEntries(this.#skippedByPartition),
      marks: this.#marks.all,
      cleanups: this.#cleanups,
    };
    return { key: STATE_KEY, value: encodeMeta(STATE_KEY, state) };
  }
}

/** A Paxos promise or a transaction's lock creates a record for such a key. Logging that would report a delete. */
function wasNeverWritten(record: KvRecord): boolean {
  return record.mode === "strong" && !record.hasValue;
}

/**
 * Whether every record of the bucket in this data directory has one of these keys. `LogKeeper` passes the logged keys,
 * to find a bucket that was empty when logging began. Its log is complete, so its `stamp` can be reset.
 */
export async function hasOnlyKeys(
  storage: Pick<Storage, "scanKeys">,
  bucket: BucketName,
  knownKeys: ReadonlySet<string>,
): Promise<boolean> {
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const { keys, damaged } = await storage.scanKeys(
      recordKeysOf(partition, bucket),
      knownKeys.size + 1,
    );
    const hasOtherKey = keys.some((bytes) => {
      const key = parseRecordKey(bytes);
      return key === undefined || !knownKeys.has(latin1Text(keyOfRecordKey(key)));
    });
    if (damaged || hasOtherKey) return false;
  }
  return true;
}

/** @throws KvError `directory-damaged` */
function parseState(bytes: Uint8Array): State {
  const value = decodeMeta(STATE_KEY, bytes);
  if (typeof value === "object" && value !== null && "lease" in value) return value as State;
  throw damagedEntry("change log");
}
