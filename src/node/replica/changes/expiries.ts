import {
  EXPIRIES_RANGE,
  expiryBound,
  expiryKey,
  parseExpiryKey,
} from "../../../core/changes/log-key.ts";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import type { BucketName } from "../../../core/ids.ts";
import { timestampOfMs } from "../../../core/hlc.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { parseRecordKey, recordKeysOf, type RecordKey } from "../../../core/record-key.ts";
import { decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import { expiryTimesOf } from "../../../core/version/record.ts";
import { isExpired } from "../../../core/version/version.ts";
import type { Clock } from "../../../ports/clock.ts";
import {
  PLACEHOLDER_VALUE,
  type MetadataStorage,
  type StorageWrite,
} from "../../../ports/storage.ts";
import { metadataPages } from "../metadata-pages.ts";
import type { ChangeLog } from "../store/change-log.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { decodeMeta, encodeMeta, metaKey } from "../store/meta.ts";
import type { StoredMetadata, StoredRecords } from "../store/stored-records.ts";

/** The wall clock time at which expired values were last logged, in milliseconds since 1970. */
const LOGGED_UP_TO_KEY = metaKey("expired");
/** Pages are small because processing one blocks the event loop. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };

export interface ExpiriesModules {
  readonly changeLog: ChangeLog;
  readonly clock: Clock;
  readonly commits: Pick<CommitQueue, "put">;
  /** The node is stopping. */
  readonly isEnding: () => boolean;
  readonly storage: MetadataStorage;
  readonly stored: Pick<StoredRecords, "getMetadata">;
}

/**
 * Adds a change log entry when a value expires in a bucket that has a change feed. An expiry writes nothing, so
 * subscribers would otherwise never learn of it. Each value with a TTL has an entry in the expiry
 * index, which is sorted by time. `LogKeeper` calls this class every second to turn the due index entries into log
 * entries.
 */
export class Expiries {
  readonly #modules: ExpiriesModules;
  #loggedUpToMs: number | undefined;
  /**
   * No entry of the index is earlier, except those that `ChangeLog.takeEarliestExpiryMs` has yet to report. Scans begin
   * here, because LevelDB would otherwise step over all deleted entries every second, until it has compacted them.
   */
  #earliestMs = 0;

  constructor(modules: ExpiriesModules) {
    this.#modules = modules;
  }

  /**
   * Logs the values that have expired since the last call.
   * @throws StorageError
   */
  async logDue(): Promise<void> {
    const { changeLog, commits } = this.#modules;
    if (changeLog.buckets.size === 0) return;
    await this.#reindexIfClockWentBack();
    await this.#logExpired();
    // A bucket that had values before its change feed was enabled needs their expiry times indexed. One per call.
    const unindexed = [...changeLog.buckets].find(([, { knowsExpiries }]) => !knowsExpiries);
    if (unindexed === undefined) return;
    const [bucket] = unindexed;
    // `loggedUpToMs` is 0, because none of the bucket's expiries has been logged yet.
    const isIndexed = await this.#index(bucket, 0);
    if (!isIndexed) return;
    const write = changeLog.update(bucket, { knowsExpiries: true });
    if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
  }

  /** If the clock was set back, expired values become visible again and will expire a second time, so reindex them. */
  async #reindexIfClockWentBack(): Promise<void> {
    const { changeLog, clock, commits } = this.#modules;
    this.#loggedUpToMs ??= await this.#readLoggedUpToMs();
    const nowMs = clock.wallMs();
    if (nowMs >= this.#loggedUpToMs) return;
    for (const bucket of changeLog.buckets.keys()) {
      if (!(await this.#index(bucket, this.#loggedUpToMs))) return;
    }
    await commits.put({ kind: "local", writes: [loggedUpToWrite(nowMs)] });
    this.#loggedUpToMs = nowMs;
  }

  async #readLoggedUpToMs(): Promise<number> {
    const [bytes] = await this.#modules.storage.getMany([LOGGED_UP_TO_KEY]);
    const stored = bytes && decodeMeta(LOGGED_UP_TO_KEY, bytes);
    return typeof stored === "number" ? stored : 0;
  }

  async #logExpired(): Promise<void> {
    const { changeLog, clock, isEnding, storage } = this.#modules;
    this.#earliestMs = Math.min(this.#earliestMs, changeLog.takeEarliestExpiryMs());
    // Fixed, so that a steady stream of expiries does not keep the caller from its other work.
    const nowMs = clock.wallMs();
    if (nowMs < this.#earliestMs) return;
    const before = expiryBound(nowMs + 1);
    const due = { after: expiryBound(this.#earliestMs), before };
    for await (const entries of metadataPages(storage, due, PAGE)) {
      if (entries.length > 0) await this.#log(entries, nowMs);
      if (isEnding()) return;
    }
    const { keys, damaged } = await storage.scanKeys({ ...EXPIRIES_RANGE, after: before }, 1);
    const nextMs = keys[0] === undefined ? Infinity : parseExpiryKey(keys[0])?.expiresAt;
    this.#earliestMs = damaged ? nowMs : (nextMs ?? nowMs);
  }

  /** Replaces due entries of the index with entries of the log. */
  async #log(entries: readonly { readonly key: Uint8Array }[], nowMs: number): Promise<void> {
    const { commits, stored } = this.#modules;
    const keys = recordKeysIn(entries);
    const found = await stored.getMetadata(keys);
    const expired = keys.filter((_, at) => mayHaveExpired(found[at], nowMs));
    const removals = entries.map(({ key }) => ({ key, value: undefined }));
    await commits.put({ kind: "expiry", expired, writes: [...removals, loggedUpToWrite(nowMs)] });
    this.#loggedUpToMs = nowMs;
  }

  /**
   * Indexes the expiry times of the bucket's values. A key that expires by `loggedUpToMs` may already have been
   * reported as expired. It also gets a log entry now, so that subscribers learn that its value may be visible again.
   *
   * @returns false if the node began to stop before the index was complete
   */
  async #index(bucket: BucketName, loggedUpToMs: number): Promise<boolean> {
    const { commits, isEnding, storage } = this.#modules;
    this.#earliestMs = 0;
    for (let partition = 0; partition < PARTITION_COUNT; partition++) {
      for await (const page of metadataPages(storage, recordKeysOf(partition, bucket), PAGE)) {
        const found = page.flatMap(({ key, value }) => expiriesOf(key, value));
        const reported = found.filter(({ expiresAt }) => expiresAt <= loggedUpToMs);
        const writes = found.map(({ key, expiresAt }) => ({
          key: expiryKey(expiresAt, key),
          value: PLACEHOLDER_VALUE,
        }));
        const loggedAgain = reported.map(({ key }) => key);
        if (writes.length > 0) await commits.put({ kind: "expiry", expired: loggedAgain, writes });
        if (isEnding()) return false;
      }
    }
    return true;
  }
}

/** The record keys that these entries of the expiry index name, each once. */
function recordKeysIn(entries: readonly { readonly key: Uint8Array }[]): readonly RecordKey[] {
  const keys = new Map<string, RecordKey>();
  for (const entry of entries) {
    const key = parseExpiryKey(entry.key)?.key;
    if (key !== undefined) keys.set(latin1Text(key), key);
  }
  return [...keys.values()];
}

/**
 * An index entry proves nothing, because the key may have been overwritten since. If the read failed, or a newer
 * release wrote the record, it counts as expired: a needless log entry is harmless.
 */
function mayHaveExpired(stored: StoredMetadata | undefined, nowMs: number): boolean {
  if (stored === undefined || stored.kind === "failed" || stored.kind === "newer") return true;
  const record = stored.kind === "metadata" ? stored.metadata.record : stored.record;
  return record?.versions.some((version) => isExpired(version, timestampOfMs(nowMs))) ?? false;
}

function loggedUpToWrite(nowMs: number): StorageWrite {
  return { key: LOGGED_UP_TO_KEY, value: encodeMeta(LOGGED_UP_TO_KEY, nowMs) };
}

interface Expiry {
  readonly key: RecordKey;
  readonly expiresAt: number;
}

function expiriesOf(key: Uint8Array, value: Uint8Array): readonly Expiry[] {
  const recordKey = parseRecordKey(key);
  const decoded = recordKey && decodeMetadataRecord(recordKey, value);
  if (recordKey === undefined || decoded?.kind !== "metadata") return [];
  return expiryTimesOf(decoded.record).map((expiresAt) => ({ key: recordKey, expiresAt }));
}
