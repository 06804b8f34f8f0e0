import { messageOf } from "../../../core/errors.ts";
import { reasonText } from "../../../core/response.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketOfRecordKey,
  parseRecordKey,
  recordKeyPrefix,
  isHistoryKey,
  isPlacedBy,
  type RecordKey,
} from "../../../core/record-key.ts";
import { hasNoValue, isCollectable } from "../../../core/version/gc-eligibility.ts";
import {
  decodeMetadataRecord,
  type MetadataRecord,
} from "../../../core/version/metadata-record.ts";
import { timestampOfBallot } from "../../../core/version/strong/ballot.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { MetadataStorage } from "../../../ports/storage.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { ResumableScan } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import type { MaintenanceTask } from "../../replica/store/commit-requests.ts";
import { nextMetadataPage, type KeyCursor } from "../../replica/metadata-pages.ts";
import { CollectionPace } from "./collection-pace.ts";
import type { TombstoneGc, TombstoneGcOptions } from "./tombstone-gc.ts";
import { bucketWatermark, retainsTombstones, type Mirror } from "../../../core/mirror/mirror.ts";
import { assert } from "../../../core/assert.ts";
import { limitedByHistory } from "../../../core/key-history/coverage.ts";

/** A page ends early once it has this many bytes for each record that it may have. */
const PAGE_BYTES_PER_RECORD = 1_024;

interface SweeperModules extends BaseModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly commits: Pick<CommitQueue, "addedShortLived" | "maintain" | "put">;
  /** The cluster GC watermark (see `TombstoneGc`). */
  readonly clusterWatermarkNow: () => HlcTimestamp;
  readonly clusterConfig: () => Pick<ClusterConfig, "buckets" | "mirrors" | "removed" | "version">;
  /** The configuration may be outdated, or lacks buckets whose definitions were lost from a corrupt database. */
  readonly isBehind: () => boolean;
  readonly storage: Pick<MetadataStorage, "getMany" | "scanMetadata">;
  readonly tombstoneGc: Pick<TombstoneGc, "watermarkFor">;
}

/** The size of the records that a sweep has kept only for the peer of a mirror, by {@link retentionId}. */
type Retained = Map<string, number>;

interface StoredEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

type Purge = Extract<MaintenanceTask, { readonly kind: "purge" }>;

interface Cursor extends KeyCursor {
  /** The GC watermark and the configuration version with which the sweep began. */
  readonly watermark: HlcTimestamp;
  readonly version: number;
  /** {@link Retained}, in a form that can be stored as JSON. */
  retained: readonly (readonly [string, number])[];
  /** Some record was left that the sweep should have deleted. */
  hasGaps: boolean;
}

/** A tombstone or an expired value that a sweep may not delete yet. */
export interface KeptRecord {
  readonly bucket: BucketName;
  readonly bytes: number;
  /** Its last write, promise or expiry. The GC watermark must reach this. */
  readonly deadSince: HlcTimestamp;
  /** Set if the GC watermark has passed it, but the change feed, history or mirror of its bucket still needs it. */
  readonly heldBy: "changes" | "history" | "mirror" | undefined;
  /** How long the bucket's change feed or history keeps tombstones. */
  readonly heldForMs: number;
}

/** A sweep that an operator waits for, and its progress. */
export interface SweepRequest {
  readonly onKept: (record: KeptRecord) => void;
  /** The number of records deleted so far. */
  collected: number;
  failure?: string;
  isDone: boolean;
}

/**
 * Scans this member's records, and deletes tombstones, expired values, Paxos registers without a value, and the records
 * of removed buckets. It leaves no trace of what it deletes, and does not coordinate with the other replicas.
 *
 * Invariant: a record of an existing bucket is deleted only if it has no live value, and nothing in it is newer than
 * the cluster GC watermark (`isCollectable`). `TombstoneGc` raises that watermark to a timestamp only when all members
 * reject writes up to it, a full anti-entropy pass has made all replicas equal up to it, copies in flight have arrived,
 * and all members have flushed. So no older version is left anywhere for the tombstone to hide. If n1 deleted a
 * tombstone any earlier, while n3 still had the value, the next repair would copy the value back to n1.
 *
 * A client may write the key between the scan and the deletion. So the commit queue evaluates the condition again, on
 * the record that is stored at that moment.
 *
 * Some buckets keep their tombstones longer, because others have yet to learn of the delete:
 * - A change feed keeps them for `deletesKeptSeconds`, for subscribers that are disconnected.
 * - A history keeps them for `historySeconds`. Its entries count as tombstones (`limitedByHistory`).
 * - A mirror keeps them until the other site has them (`peerFence`), and while older versions can still arrive from
 *   that site (`bucketWatermark`).
 *
 * Skipping a record only delays its deletion, so a sweep can resume from its stored cursor after a restart.
 */
export class Sweeper extends Worker {
  readonly pace: CollectionPace;
  readonly #modules: SweeperModules;
  readonly #scan: ResumableScan<Cursor>;
  /**
   * The GC watermark and the configuration version of the last complete sweep. Removed buckets are tracked by version,
   * not by name, because a name can be removed a second time.
   */
  #sweptUpTo = NO_TIMESTAMP;
  #versionSwept = 0;
  #retained: Retained = new Map();
  #nextRequest: SweepRequest | undefined;
  #currentRequest: SweepRequest | undefined;

  constructor(options: TombstoneGcOptions, modules: SweeperModules) {
    super(modules, {
      name: "tombstone-gc",
      run: () => this.#run(),
      // A sweep reads all stored records, so it runs only twice per `forgetAfterMs`, the tombstone grace period.
      everyMs: options.forgetAfterMs / 2,
      isDisabled: options.forgetAfterMs === 0,
      onError: (err) => modules.telemetry.log.warn({ err }, "tombstone garbage collection failed"),
    });
    this.#modules = modules;
    const isRequested = (): boolean => this.#currentRequest !== undefined;
    this.pace = new CollectionPace(this, options, { ...modules, isRequested });
    this.#scan = new ResumableScan("sweep", this, modules);
  }

  /** The size of the bucket's records that the last sweep kept only for the peer of its mirror. */
  retainedBytes(bucket: BucketName): number {
    const mirror = this.#modules.clusterConfig().mirrors?.get(bucket);
    if (mirror === undefined || !retainsTombstones(mirror)) return 0;
    return this.#retained.get(retentionId(mirror)) ?? 0;
  }

  /** Replaces the current sweep with one of all records, without a rate limit. */
  sweepNow(onKept: SweepRequest["onKept"]): SweepRequest {
    const request = { onKept, collected: 0, isDone: false };
    this.#nextRequest = request;
    this.wake();
    return request;
  }

  async #run(): Promise<void> {
    const request = this.#nextRequest;
    this.#currentRequest = request;
    this.#nextRequest = undefined;
    if (request === undefined) return this.#sweep();
    try {
      // Discard the stored cursor, so that the sweep starts at the first record.
      await this.#scan.save(undefined);
      await this.#sweep();
    } catch (error) {
      this.noteFailure(error);
      request.failure = messageOf(error);
    }
    request.isDone = true;
  }

  async #sweep(): Promise<void> {
    const { clusterConfig, clusterWatermarkNow, storage, telemetry } = this.#modules;
    const clusterWatermark = clusterWatermarkNow();
    const { mirrors, removed, version } = clusterConfig();
    // Besides a higher watermark, a removed bucket or the progress of a mirror can make records collectable.
    const hasConfigWork =
      (removed.size > 0 || mirrors !== undefined) && version > this.#versionSwept;
    const isDue =
      clusterWatermark > this.#sweptUpTo || hasConfigWork || this.#currentRequest !== undefined;
    if (!isDue) return;
    const range = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
    const first = { watermark: clusterWatermark, version, retained: [], hasGaps: false };
    this.pace.beginPass();
    const swept = await this.#scan.run(first, async (cursor) => {
      const entriesMax = this.pace.pageRecords;
      const page = { entriesMax, bytesMax: entriesMax * PAGE_BYTES_PER_RECORD };
      const { entries, after } = await nextMetadataPage(storage, range, page, cursor);
      // A sweep can take a day, during which the watermark rises.
      const watermark = Math.max(clusterWatermark, clusterWatermarkNow()) as HlcTimestamp;
      const retained: Retained = new Map(cursor.retained);
      const { collected, failures } = await this.#deleteCollectable(entries, watermark, retained);
      telemetry.metrics.forgottenRecords.with().add(collected);
      // After a restart, the watermark may be lower than the one with which the resumed sweep began.
      cursor.hasGaps ||= failures > 0 || watermark < cursor.watermark;
      cursor.retained = [...retained];
      cursor.after = after;
      await this.pace.pace({ records: entries.length, collected });
      // Continue if there are more pages, unless an operator has requested a new sweep.
      return after !== undefined && this.#nextRequest === undefined;
    });
    // The sweep was stopped, or was cut short by an operator's request.
    if (swept === undefined || swept.after !== undefined) return;
    this.pace.endPass();
    this.#retained = new Map(swept.retained);
    // An incomplete sweep is not recorded, so the next run repeats it even if nothing has changed.
    if (swept.hasGaps) return;
    this.#sweptUpTo = swept.watermark;
    this.#versionSwept = swept.version;
  }

  /** Deletes the collectable records of one page, and adds to `retained` those that only a mirror keeps. */
  async #deleteCollectable(
    entries: readonly StoredEntry[],
    clusterWatermark: HlcTimestamp,
    retained: Retained,
  ): Promise<{ collected: number; failures: number }> {
    const purges: Purge[] = [];
    for (const entry of entries) {
      const purge = this.#examine(entry, clusterWatermark, retained);
      if (purge !== undefined) purges.push(purge);
    }
    const { commits } = this.#modules;
    const responses = await Promise.all(purges.map((purge) => commits.maintain(purge)));
    const collected = responses.filter(({ kind }) => kind === "ok").length;
    if (this.#currentRequest !== undefined) {
      this.#currentRequest.collected += collected;
      const failed = responses.find((response) => response.kind !== "ok");
      if (failed !== undefined)
        this.#currentRequest.failure = `the member ${reasonText(failed.reason)}`;
    }
    return { collected, failures: purges.length - collected };
  }

  /** @returns the task that deletes the record; undefined if it must stay, in which case it is accounted for */
  #examine(
    entry: StoredEntry,
    clusterWatermark: HlcTimestamp,
    retained: Retained,
  ): Purge | undefined {
    const key = parseRecordKey(entry.key);
    if (key === undefined) return undefined;
    const bucket = bucketOfRecordKey(key);
    // Each step can only lower the limit: the cluster GC watermark, then the bucket's mode and change feed
    // (`unmirrored`), then its mirror (`purgeUpTo`).
    const unmirrored = this.#collectableUpTo(bucket, clusterWatermark);
    const mirror = this.#modules.clusterConfig().mirrors?.get(bucket);
    const purgeUpTo = limitedByMirror(unmirrored, mirror);
    assert(purgeUpTo <= clusterWatermark, "no tombstone above the GC watermark is deleted");
    const canPurge = (record: KvRecord): boolean =>
      this.#isOrphan(key, record, clusterWatermark) || isCollectable(record, purgeUpTo);
    const decoded = decodeMetadataRecord(key, entry.value);
    if (decoded.kind !== "metadata") return undefined;
    if (canPurge(decoded.record)) return { kind: "purge", key, canPurge };

    if (this.#currentRequest !== undefined)
      this.#reportKept(key, decoded, { clusterWatermark, unmirrored });
    if (mirror !== undefined && isCollectable(decoded.record, unmirrored)) {
      const id = retentionId(mirror);
      retained.set(id, (retained.get(id) ?? 0) + key.length + decoded.recordBytes);
    }
    return undefined;
  }

  /** Tells the operator's request why a record without a live value is still there. */
  #reportKept(
    key: RecordKey,
    { record, recordBytes }: MetadataRecord,
    { clusterWatermark, unmirrored }: Record<"clusterWatermark" | "unmirrored", HlcTimestamp>,
  ): void {
    const { clock, clusterConfig, tombstoneGc } = this.#modules;
    const now = Math.max(timestampOfMs(clock.wallMs()), record.timestamp) as HlcTimestamp;
    if (!hasNoValue(record, now)) return;
    const bucket = bucketOfRecordKey(key);
    // Past the watermark, the change feed or the mirror keeps the record. If both do, the change feed is named.
    const isPastWatermark = isCollectable(
      record,
      tombstoneGc.watermarkFor(record.mode, clusterWatermark),
    );
    const {
      changesSince,
      deletesKeptSeconds = 0,
      historySeconds = 0,
    } = clusterConfig().buckets.get(bucket) ?? {};
    const feedSeconds = changesSince === undefined ? 0 : deletesKeptSeconds;
    const keeper = historySeconds > feedSeconds ? "history" : "changes";
    const holder = isCollectable(record, unmirrored) ? "mirror" : keeper;
    const expiries = record.versions.map(({ expiresAt = 0 }) => timestampOfMs(expiresAt));
    const promised = record.mode === "strong" ? timestampOfBallot(record.promised) : NO_TIMESTAMP;
    const writtenAt = record.mode === "siblings" ? record.lastWriteAt : record.timestamp;
    this.#currentRequest?.onKept({
      bucket,
      bytes: key.length + recordBytes,
      deadSince: Math.max(writtenAt, promised, ...expiries) as HlcTimestamp,
      heldBy: isPastWatermark ? holder : undefined,
      heldForMs: 1_000 * Math.max(feedSeconds, historySeconds),
    });
  }

  /**
   * The timestamp up to which the bucket's tombstones can be collected. A change feed or a history keeps them longer.
   */
  #collectableUpTo(bucket: BucketName, clusterWatermark: HlcTimestamp): HlcTimestamp {
    const { clock, clusterConfig, tombstoneGc } = this.#modules;
    const properties = clusterConfig().buckets.get(bucket);
    // Earlier releases did not fence or compare `strong` and `siblings` records, so `watermarkFor` ignores a watermark
    // from before the upgrade for those modes. An unknown bucket may be `strong`, so it is treated as such.
    const ofMode = tombstoneGc.watermarkFor(properties?.mode ?? "strong", clusterWatermark);
    const watermark = limitedByHistory(ofMode, properties);
    if (properties?.changesSince === undefined) return watermark;
    const feedLimit = timestampOfMs(
      Math.max(0, clock.wallMs() - 1_000 * properties.deletesKeptSeconds),
    );
    return Math.min(watermark, feedLimit) as HlcTimestamp;
  }

  /**
   * Whether the record belongs to a removed bucket. The cluster configuration lists one as `removed` only until all
   * nodes have deleted its data. A data directory that was restored to an older state can still have its records after
   * that. They show in one of two ways:
   *
   * - No bucket has that name.
   * - A new bucket has the name, but other `partitionSegments` than the record's key (`isPlacedBy`).
   *
   * In these two cases, records are deleted only up to the cluster GC watermark. That protects a bucket that was just
   * created, whose records are all above it. A bucket whose definition was lost has older records, so `isBehind` stops
   * the deletion altogether.
   */
  #isOrphan(key: RecordKey, record: KvRecord, clusterWatermark: HlcTimestamp): boolean {
    const { buckets, removed } = this.#modules.clusterConfig();
    const bucket = bucketOfRecordKey(key);
    // An outdated configuration, such as one salvaged from a corrupt disk, may list a name that has since been reused.
    if (removed.has(bucket)) return !this.#modules.isBehind();
    const properties = buckets.get(bucket);
    const fitsBucket =
      properties !== undefined && (isPlacedBy(key, properties) || isHistoryKey(key));
    if (fitsBucket || this.#modules.isBehind()) return false;
    const intents = record.mode === "strong" ? record.intents : [];
    const timestamp = Math.max(record.timestamp, ...intents.map((intent) => intent.timestamp));
    // An intent counts as a write. A register with only a promise has no known age, so it stays.
    return timestamp > NO_TIMESTAMP && timestamp <= clusterWatermark;
  }
}

/** Lowers a bucket's limit for collecting tombstones to what its mirror allows; see {@link Sweeper}. */
function limitedByMirror(unmirrored: HlcTimestamp, mirror: Mirror | undefined): HlcTimestamp {
  const peerFence =
    mirror !== undefined && retainsTombstones(mirror) ? mirror.peerFence : unmirrored;
  return Math.min(bucketWatermark(mirror, unmirrored), peerFence) as HlcTimestamp;
}

/**
 * Includes the mirror's epoch, because what was kept for the peer before a promotion says nothing about the time after
 * it.
 */
function retentionId({ id, epoch }: Mirror): string {
  return `${id} ${epoch}`;
}
