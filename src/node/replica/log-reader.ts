import type { ReplicaResponse, Failure } from "../../core/response.ts";
import {
  changeKey,
  parseChangeKey,
  parseChangeValue,
  mirroredName,
} from "../../core/changes/log-key.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { beginsWith } from "../../core/listing/key-range.ts";
import type { LogResponse, LogEntry, LogRequest } from "../../core/messages/changes.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { recordKey } from "../../core/record-key.ts";
import type { Instant } from "../../ports/clock.ts";
import { MetadataReader, type MetadataResult } from "./metadata-reader.ts";
import type { BucketLog } from "./store/change-log.ts";
import type { ReplicaModules } from "./replica-modules.ts";

/** The size of one log read, and the reads allowed for one response: few keys may match the requested key prefix. */
const READ = { entriesMax: 512, bytesMax: 256 * 1024 };
const READS_MAX = 16;
/** How long a page waits for the writes that are being stored. */
const COMMIT_WAIT_MS_MAX = 20;
/** The limit on record metadata in one response. A response always has room for one entry. */
const RESPONSE_BYTES_MAX = 512 * 1024;

type ChangedKeys = Pick<LogResponse, "ended"> & {
  readonly through: number;
  readonly entries: readonly ChangedKey[];
};

interface ChangedKey extends Pick<LogEntry, "number" | "key"> {
  last: LogEntry["last"];
}

/**
 * Serves pages of this replica's change log to the coordinators of change feeds. A log entry has only a sequence number
 * and a key, so a page lists the keys that changed after the subscriber's position, each with its current record
 * metadata. The coordinator merges the pages of several replicas. See docs/design/009-changes.md.
 *
 * A request's `deliveredUpTo` is the cluster GC watermark from when the subscriber was last up to date, because all
 * replicas are identical below that. It matters for a partition that a resync or a rebalance copied here. If its
 * records up to timestamp 200 got no log entry (`changeLog.unloggedUpTo`), this log is complete for it only once
 * `deliveredUpTo` has reached 200.
 */
export class LogReader {
  readonly #modules: ReplicaModules;
  readonly #metadata: MetadataReader;
  /** Requests in progress. */
  readonly #running = new Set<Promise<unknown>>();
  /** Resolves when the writes that have arrived are stored. All requests share it. */
  #commit: Promise<void> | undefined;
  #isClosed = false;

  constructor(modules: ReplicaModules) {
    this.#modules = modules;
    this.#metadata = new MetadataReader(modules, { usesRecordCache: true });
  }

  /** Resolves when no read is in progress, so that the storage can be closed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#running);
  }

  /** Never rejects. */
  respond(request: LogRequest, deadline: Instant): Promise<ReplicaResponse<LogResponse>> {
    const response = this.#respond(request, deadline);
    this.#running.add(response);
    return response.finally(() => this.#running.delete(response));
  }

  async #respond(request: LogRequest, deadline: Instant): Promise<ReplicaResponse<LogResponse>> {
    if (request.withMetadata && !this.#isClosed) await this.#awaitCommit();
    if (this.#isClosed) return { kind: "refused", reason: "stopping" };
    const { changeLog, clock, telemetry } = this.#modules;
    const logged = changeLog.buckets.get(request.bucket);
    // The log is ready once it covers every write to the bucket since its logging began.
    const isReady = changeLog.isReady(request.bucket);
    // `since` is the configuration version that enabled the bucket's feed. Another value means another log.
    if (!isReady || logged?.since !== request.since) return OTHER_CONFIG;
    if (clock.now() > deadline) return { kind: "refused", reason: "expired" };
    try {
      return { kind: "ok", value: await this.#page(request, logged) };
    } catch (error) {
      telemetry.log.error({ err: error }, "could not read the change log");
      return { kind: "unknown", reason: "storage-error" };
    }
  }

  /**
   * A subscriber is woken by the first replica that stores a write, while the others are still storing it. Without this
   * wait, its page would need a read with repair, and the later log entries would deliver the change again.
   */
  #awaitCommit(): Promise<void> {
    const { clock } = this.#modules;
    const commit = (this.#commit ??= this.#afterCommit());
    return new Promise((resolve) => {
      const timer = clock.after(COMMIT_WAIT_MS_MAX, resolve);
      void commit.then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  async #afterCommit(): Promise<void> {
    const { commits } = this.#modules;
    const countQueued = (): Promise<number> => commits.betweenCommits(async () => commits.length);
    // The first call waits for the commit in progress, and the second for that of the writes that were queued.
    if ((await countQueued()) > 0) await countQueued();
    this.#commit = undefined;
  }

  async #page(request: LogRequest, logged: BucketLog): Promise<LogResponse> {
    const { changeLog, clockReading, directory, clusterWatermark } = this.#modules;
    const { directoryId } = directory.state;
    // Computed before reading: a copy that ends during the read may log entries that this page lacks.
    const covered = this.#coveredPartitions(request);
    const begin = this.#startNumber(request, logged);
    // The reported watermark becomes the subscriber's `deliveredUpTo`. It is raised to `unloggedUpTo`, which was the
    // other members' watermark, or `#coveredPartitions` would exclude the copied partitions from the subscriber's next
    // request.
    let watermark = changeLog.watermarkOf(request.bucket, clusterWatermark());
    for (let partition = 0; partition < PARTITION_COUNT; partition++) {
      const copiedTo = changeLog.unloggedUpTo(partition, request.bucket);
      if (copiedTo > watermark) watermark = copiedTo;
    }
    // `counts` has the partitions for which this response counts towards the coordinator's quorum.
    const common = { clusterWatermark: watermark, directory: directoryId, counts: covered };
    // `through`, the position after the page, is undefined to report that the log does not reach back far enough.
    if (begin === undefined) {
      return { ...common, clock: clockReading(), through: undefined, ended: false, entries: [] };
    }
    const changed = await this.#changedKeys(request, begin);
    const page = request.withMetadata
      ? await this.#withMetadata(request, changed)
      : withoutMetadata(changed);
    return { ...common, ...page, clock: clockReading() };
  }

  /** The partitions for which this log has every change that the subscriber lacks. */
  #coveredPartitions({ bucket, deliveredUpTo, position }: LogRequest): ReadonlySet<number> {
    const { changeLog, isInSync } = this.#modules;
    const covered = new Set<number>();
    for (let partition = 0; partition < PARTITION_COUNT; partition++) {
      if (!isInSync(partition)) continue;
      // A subscriber that starts at the end gets the existing keys from a snapshot, not from the log.
      if (position === "end" || changeLog.unloggedUpTo(partition, bucket) <= deliveredUpTo)
        covered.add(partition);
    }
    return covered;
  }

  /**
   * The entry after which the page starts; undefined if the log does not reach back far enough. A position is valid
   * only in the data directory that issued it. Without one, the start is derived from the subscriber's timestamp,
   * `deliveredUpTo`.
   */
  #startNumber({ deliveredUpTo, position }: LogRequest, logged: BucketLog): number | undefined {
    const { changeLog, directory } = this.#modules;
    if (position === "end") return changeLog.endOf(logged);
    const isKnown =
      position?.directory === directory.state.directoryId &&
      changeLog.canResumeFrom(logged, position.number);
    return isKnown ? position.number : changeLog.resumeAfter(logged, deliveredUpTo);
  }

  /**
   * The first log entry of each key after `begin`. The first, so that the page can be cut short without losing a key.
   */
  async #changedKeys(
    { bucket, prefix, entriesMax, withLast, withoutMirrored }: LogRequest,
    begin: number,
  ): Promise<ChangedKeys> {
    const { changeLog, storage } = this.#modules;
    const { end } = changeLog;
    const before = changeKey(bucket, end + 1);
    const entries = new Map<string, ChangedKey>();
    let through = begin;
    for (let reads = 0; reads < READS_MAX && through < end; reads++) {
      const range = { after: changeKey(bucket, through), before };
      // The first read is enough for a short page, unless keys repeat or lack the prefix.
      const count = reads === 0 ? Math.min(entriesMax + 1, READ.entriesMax) : READ.entriesMax;
      const page = await storage.scan(range, { ...READ, entriesMax: count });
      if (page.damaged) throw new Error(DAMAGED);
      for (const { key: storageKey, value } of page.entries) {
        if (entries.size >= entriesMax)
          return { through, ended: false, entries: [...entries.values()] };
        const number = parseChangeKey(storageKey)?.number;
        // An entry that a mirror must not send to the other cluster is flagged at no cost in space: its checksum is
        // computed over `mirroredName` of the storage key. So both variants are tried.
        const unflaggedKey = parseChangeValue(storageKey, value);
        const key = unflaggedKey ?? parseChangeValue(mirroredName(storageKey), value);
        if (number === undefined || key === undefined) throw new Error(DAMAGED);
        through = number;
        const isFlagged = unflaggedKey === undefined;
        if (!beginsWith(key, prefix) || (isFlagged && withoutMirrored === true)) continue;
        const entry = entries.getOrInsertComputed(latin1Text(key), () => ({
          number,
          last: undefined,
          key,
        }));
        if (withLast === true) entry.last = number;
      }
      if (page.ended) through = end;
    }
    return { through, ended: through >= end, entries: [...entries.values()] };
  }

  async #withMetadata(
    { bucket, partitionSegments }: LogRequest,
    changed: ChangedKeys,
  ): Promise<Pick<LogResponse, "through" | "ended" | "entries">> {
    const entries: LogEntry[] = [];
    const keys = changed.entries.map(({ key }) => recordKey(bucket, key, partitionSegments));
    let bytes = 0;
    const withRecentWrites = false;
    for await (const metadata of this.#metadata.read(keys, withRecentWrites)) {
      for (const decoded of metadata) {
        const change = changed.entries[entries.length];
        if (change === undefined) break;
        const recordMetadata = metadataIn(decoded);
        bytes +=
          change.key.length +
          (typeof recordMetadata === "object" ? recordMetadata.bytes.length : 0);
        if (bytes > RESPONSE_BYTES_MAX && entries.length > 0) {
          // The page ends just before the entry that does not fit.
          return { through: change.number - 1, ended: false, entries };
        }
        const { number, last, key } = change;
        entries.push({
          number,
          last,
          key,
          metadata: recordMetadata,
          record: smallRecordIn(decoded),
        });
      }
    }
    return { through: changed.through, ended: changed.ended, entries };
  }
}

/** undefined if the key has no record; `unknown` if it is unreadable, in which case the result has no `recordBytes`. */
function metadataIn(decoded: MetadataResult): LogEntry["metadata"] {
  if (decoded === "nothing") return undefined;
  return "recordBytes" in decoded ? decoded.record : "unknown";
}

function smallRecordIn(decoded: MetadataResult): LogEntry["record"] {
  return typeof decoded === "object" && "recordBytes" in decoded ? decoded.smallRecord : undefined;
}

function withoutMetadata({
  through,
  ended,
  entries,
}: ChangedKeys): Pick<LogResponse, "through" | "ended" | "entries"> {
  return { through, ended, entries: entries.map((entry) => ({ ...entry, metadata: "unknown" })) };
}

const DAMAGED = "part of the change log is damaged";
const OTHER_CONFIG: Failure = { kind: "refused", reason: "epoch-mismatch" };
