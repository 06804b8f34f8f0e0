import {
  changeKey,
  changesEnd,
  CHANGES_RANGE,
  parseChangeKey,
  parseChangeValue,
  mirroredName,
} from "../../core/changes/log-key.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ScanRange } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Worker } from "../background/worker.ts";
import { Expiries, type ExpiriesModules } from "./expiries.ts";
import { hasOnlyKeys, type BucketLog } from "../store/change-log.ts";

/** The interval between checks for expired values. */
const POLL_MS = 1_000;
/** Pages are small because processing one blocks the event loop. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
/** A subscriber that is further behind restarts from a snapshot, which costs no more than reading this many entries. */
const ENTRIES_MAX = 5_000_000;
/** The log is checked for trimming after this many new entries. */
const TRIM_EVERY = 100_000;
/** How many log entries are read to check whether a bucket was empty. A bucket with more is assumed to be in use. */
const EMPTY_CHECK_ENTRIES_MAX = 1_000;

interface LogKeeperModules extends Omit<ExpiriesModules, "isEnding"> {
  readonly clusterConfig: () => ClusterConfig;
  readonly telemetry: Telemetry;
}

/**
 * The background work for this node's change log, the numbered list of changed keys from which change feeds are served.
 * Commits append to the log (`ChangeLog`). This class starts and stops the logging of buckets as the configuration
 * changes, logs expired values, and trims old entries.
 */
export class LogKeeper extends Worker {
  readonly #modules: LogKeeperModules;
  readonly #expiries: Expiries;
  /** Chains the work of `onConfig`, so that the log's states are stored in order. */
  #pendingStart: Promise<void> = Promise.resolve();
  /** The entry number at which the log is next trimmed. */
  #trimAt = 0;

  constructor(modules: LogKeeperModules) {
    super(modules.clock, {
      run: () => this.#run(),
      everyMs: POLL_MS,
      onError: (err) => this.#failed(err),
    });
    this.#modules = modules;
    this.#expiries = new Expiries({ ...modules, isEnding: () => this.isStopped });
    this.onConfig();
  }

  /** Starts logging the buckets that have a change feed in the current cluster configuration. */
  onConfig(): void {
    const { changeLog, commits, clusterConfig } = this.#modules;
    // Compared by identity: a bucket whose feed was disabled and enabled again gets a new `BucketLog`.
    const before = new Set(changeLog.buckets.values());
    const write = changeLog.onConfig(clusterConfig());
    if (write === undefined) return;
    // Trim soon, because a bucket may have lost its feed.
    this.#trimAt = 0;
    const newlyLogged = [...changeLog.buckets].filter(([, logged]) => !before.has(logged));
    // A bucket is ready, meaning that its log misses no further write, once this state is stored: commits that began
    // without logging are done by then. A `local` write is not replicated.
    this.#pendingStart = this.#pendingStart
      .then(() => commits.put({ kind: "local", writes: [write] }))
      .then(() => changeLog.onReady(newlyLogged.map(([name]) => name)))
      .then(() => this.#detectEmptyBuckets(newlyLogged))
      .catch((error: unknown) => this.#failed(error));
  }

  /**
   * Records that a partition was copied here. Copied records may have no log entries, so the log must know up to which
   * timestamp it is incomplete. The copy must not be used before this resolves.
   * @throws StorageError
   */
  async onCopied(partition: number): Promise<void> {
    const { changeLog, commits } = this.#modules;
    const write = changeLog.onCopied(partition);
    if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#pendingStart;
  }

  async #run(): Promise<void> {
    await this.#makeReady();
    await this.#expiries.logDue();
    await this.#trim();
  }

  /** Retries storing the state of buckets for which that failed when their feed was enabled, such as on a full disk. */
  async #makeReady(): Promise<void> {
    const { changeLog, commits } = this.#modules;
    for (const name of changeLog.buckets.keys()) {
      // An empty update returns the log's current state, to be stored.
      const write = changeLog.isReady(name) ? undefined : changeLog.update(name, {});
      if (write === undefined) continue;
      await commits.put({ kind: "local", writes: [write] });
      changeLog.onReady([name]);
    }
  }

  #failed(error: unknown): void {
    this.#modules.telemetry.log.warn({ err: error }, "change log maintenance failed");
  }

  /**
   * Detects buckets that were empty when logging began: every key that they store has a log entry. Their log covers all
   * that this data directory ever stored of them, so it can serve a subscriber from any timestamp, without a snapshot.
   */
  async #detectEmptyBuckets(
    newlyLogged: readonly (readonly [BucketName, BucketLog])[],
  ): Promise<void> {
    const { changeLog, commits, storage } = this.#modules;
    for (const [bucket, { from }] of newlyLogged) {
      const range = {
        after: changeKey(bucket, from - 1),
        before: changeKey(bucket, changeLog.end + 1),
      };
      const { entries, ended } = await storage.scan(range, {
        ...PAGE,
        entriesMax: EMPTY_CHECK_ENTRIES_MAX,
      });
      // Entries that must not be sent to another cluster (a mirror) are marked by a checksum over `mirroredName(key)`
      // instead of `key`, so both are tried.
      const loggedKeys = entries.flatMap(
        ({ key, value }) =>
          parseChangeValue(key, value) ?? parseChangeValue(mirroredName(key), value) ?? [],
      );
      const isFullyLogged =
        ended && (await hasOnlyKeys(storage, bucket, new Set(loggedKeys.map(latin1Text))));
      if (!isFullyLogged) continue;
      // `stamp` is the highest timestamp of any change before the log began. Here there was none, and so no earlier
      // value can be missing from the expiry index either (`knowsExpiries`).
      const write = changeLog.update(bucket, { stamp: NO_TIMESTAMP, knowsExpiries: true });
      if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
    }
  }

  /** Deletes old entries, and all entries of buckets that no longer have a change feed. */
  async #trim(): Promise<void> {
    const { changeLog, commits, storage } = this.#modules;
    if (changeLog.end < this.#trimAt) return;
    this.#trimAt = changeLog.end + TRIM_EVERY;
    const lastToDelete = changeLog.end - ENTRIES_MAX;
    // Store each log's new start before deleting entries, so that no subscriber resumes in a deleted part.
    for (const name of changeLog.buckets.keys()) {
      const write = changeLog.truncate(name, lastToDelete);
      if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
    }
    let range: ScanRange = CHANGES_RANGE;
    // Each bucket's entries are sorted by number, so the scan skips to the next bucket once it finds no old ones.
    for (;;) {
      const { entries } = await storage.scan(range, PAGE);
      const [first] = entries;
      const bucket = first && parseChangeKey(first.key)?.bucket;
      if (first === undefined || bucket === undefined || this.isStopped) return;
      // `from` is the first entry to keep. A bucket without a change feed keeps none.
      const from = changeLog.buckets.get(bucket)?.from ?? Infinity;
      const old = entries.filter(({ key }) => {
        const entry = parseChangeKey(key);
        return entry?.bucket === bucket && entry.number < from;
      });
      const writes = old.map(({ key }) => ({ key, value: undefined }));
      if (writes.length > 0) await commits.put({ kind: "local", writes });
      else range = { ...range, after: changesEnd(bucket) };
    }
  }
}
