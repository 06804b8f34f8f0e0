import {
  changeKey,
  changesEnd,
  CHANGES_RANGE,
  parseChangeKey,
  parseChangeValue,
  mirroredName,
} from "../../../core/changes/log-key.ts";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ScanRange } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";
import { Expiries, type ExpiriesModules } from "./expiries.ts";
import { hasOnlyKeys, type BucketLog } from "../store/change-log.ts";

/** The interval between checks for expired values. */
const POLL_MS = 1_000;
/** Trimming must delete entries faster than a batch of client writes adds them. */
const PAGE = { entriesMax: 2_000, bytesMax: 256 * 1024 };
/** The entries kept, for all buckets together. A subscriber that is further behind restarts from a snapshot. */
const ENTRIES_MAX = 5_000_000;
/** The log is checked for trimming after this many new entries. */
const TRIM_EVERY = 100_000;
/** How many log entries are read to check whether a bucket was empty. With more, it is assumed not to have been. */
const EMPTY_CHECK_ENTRIES_MAX = 1_000;

interface LogKeeperModules extends Omit<ExpiriesModules, "isEnding"> {
  readonly clusterConfig: () => ClusterConfig;
  readonly telemetry: Telemetry;
}

/**
 * The background work for this node's change log, the numbered list of changed keys from which change feeds are served.
 * Commits append to the log (`ChangeLog`). This class starts and stops the logging of buckets as the configuration
 * changes, logs expired values, and trims old entries.
 *
 * All buckets share one sequence of numbers, whose last stored one is `changeLog.end`. Each bucket has its own entries,
 * and a `BucketLog` that says where they start. The log's state, which includes every `BucketLog`, is one storage
 * entry. `ChangeLog` changes it in memory and returns a `write`, which this class stores (`local`: not replicated).
 */
export class LogKeeper extends Worker {
  readonly #modules: LogKeeperModules;
  readonly #expiries: Expiries;
  /** Chains the work of `onConfig`, so that the log's states are stored in order. */
  #configWrites: Promise<void> = Promise.resolve();
  /** The entry number at which the log is next trimmed. */
  #trimAt = 0;

  constructor(modules: LogKeeperModules) {
    super(modules, {
      name: "change-log",
      run: () => this.#run(),
      everyMs: POLL_MS,
      onError: (err) => this.#failed(err),
    });
    this.#modules = modules;
    this.#expiries = new Expiries({ ...modules, isEnding: () => this.isStopped });
    this.onConfig();
  }

  /** Starts and stops logging, so that exactly the buckets with a change feed are logged. */
  onConfig(): void {
    const { changeLog, commits, clusterConfig } = this.#modules;
    // Compared by identity: a bucket whose feed was disabled and enabled again gets a new `BucketLog`.
    const before = new Set(changeLog.buckets.values());
    const write = changeLog.onConfig(clusterConfig());
    if (write === undefined) return;
    // Trim soon, because a bucket may have lost its feed.
    this.#trimAt = 0;
    const newlyLogged = [...changeLog.buckets].filter(([, logged]) => !before.has(logged));
    // Subscribers are refused until the bucket is ready, because commits in progress may have no entries for it.
    // Commits are stored in order, so those are done once this write is.
    this.#configWrites = this.#configWrites
      .then(() => commits.put({ kind: "local", writes: [write] }))
      .then(() => changeLog.onReady(newlyLogged.map(([name]) => name)))
      .then(() => this.#detectEmptyBuckets(newlyLogged))
      .catch((error: unknown) => {
        this.noteFailure(error);
        this.#failed(error);
      });
  }

  /**
   * Records that a partition was copied here. Old copied records get no log entries, so `ChangeLog` notes the
   * timestamp up to which it has skipped them. The copy must not be used before this resolves.
   * @throws StorageError
   */
  async onCopied(partition: number): Promise<void> {
    const { changeLog, commits } = this.#modules;
    const write = changeLog.onCopied(partition);
    if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#configWrites;
  }

  async #run(): Promise<void> {
    await this.#retryUnready();
    await this.#expiries.logDue();
    await this.#trim();
  }

  /** Retries storing the state of buckets for which that failed when their feed was enabled, such as on a full disk. */
  async #retryUnready(): Promise<void> {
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
   * Spares the subscribers of a new bucket a snapshot. A subscriber may resume by timestamp, but not from below the
   * bucket's `stamp`, an upper bound on the changes that its log lacks. If every stored key has an entry, the bucket
   * counts as empty when logging began, so `stamp` can be reset. Nor are there older values whose TTLs must still be
   * added to the index of expiry times (`knowsExpiries`).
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
      // An entry's value is the client's key, with a checksum that also covers the entry's own `key`. For a change that
      // came from another cluster, it covers `mirroredName(key)` instead: a flag that takes no space. So try both.
      const loggedKeys = entries.flatMap(
        ({ key, value }) =>
          parseChangeValue(key, value) ?? parseChangeValue(mirroredName(key), value) ?? [],
      );
      const isFullyLogged =
        ended && (await hasOnlyKeys(storage, bucket, new Set(loggedKeys.map(latin1Text))));
      if (!isFullyLogged) continue;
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
      range = { ...range, after: old.at(-1)?.key ?? changesEnd(bucket) };
    }
  }
}
