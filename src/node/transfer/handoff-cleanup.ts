import type { Failure } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { FIRST_EPOCH_NUMBER, type Layout } from "../../core/layout/layout.ts";
import {
  bucketOfRecordKey,
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
  type RecordKey,
} from "../../core/record-key.ts";
import type { MetadataStorage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { metadataPages } from "../replica/metadata-pages.ts";
import { metaKey, encodeMeta, decodeMeta } from "../store/meta.ts";
import { Throttle, type ThrottleModules, type ThrottleOptions } from "../resync/throttle.ts";

const CLEARED_KEY = metaKey("cleared");
/** Pages are small because processing one blocks the event loop. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
/** The pause after a failed write. */
const RETRY_MS = 5_000;

export interface HandoffCleanupOptions extends ThrottleOptions {
  readonly id: NodeId;
  readonly commitQueueMax: number;
}

interface HandoffCleanupModules extends ThrottleModules {
  readonly commits: Pick<CommitQueue, "maintain">;
  /** Whether the current cluster configuration is in effect on all nodes. */
  readonly checkInEffect: () => boolean;
  /** Whether all operations that use an earlier layout have ended, on all nodes. */
  readonly checkDrained: () => boolean;
  /** Writes metadata with fsync. */
  readonly put: (write: StorageWrite) => Promise<void>;
  /** Switches this node to a new actor. */
  readonly renewActor: () => Promise<void>;
  readonly storage: MetadataStorage;
  readonly telemetry: Telemetry;
}

interface Cleared {
  readonly dropped: number;
  readonly failure: Failure["reason"] | undefined;
}

/**
 * Deletes the records of partitions that this node no longer owns. No further membership change starts until that is
 * done: if a partition moved back, its stale records would resurrect keys that have been deleted since.
 */
export class HandoffCleanup {
  readonly #options: HandoffCleanupOptions;
  readonly #modules: HandoffCleanupModules;
  readonly #pauses: Pauses;
  readonly #throttle: Throttle;
  /** The newest layout epoch for which the cleanup is complete. */
  #cleared: number;
  /** The newest layout epoch for which the cleanup has renewed the actor. */
  #renewed = 0;
  #running: Promise<void> | undefined;

  private constructor(
    options: HandoffCleanupOptions,
    modules: HandoffCleanupModules,
    cleared: number,
  ) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
    this.#throttle = new Throttle(options, modules, this.#pauses);
    this.#cleared = cleared;
  }

  static async open(
    options: HandoffCleanupOptions,
    modules: HandoffCleanupModules,
  ): Promise<HandoffCleanup> {
    const isFirst = modules.clusterConfig().layout.epoch.number === FIRST_EPOCH_NUMBER;
    const [bytes] = isFirst ? [] : await modules.storage.getMany([CLEARED_KEY]);
    const cleared = bytes && decodeMeta(CLEARED_KEY, bytes);
    const known = typeof cleared === "number" ? cleared : FIRST_EPOCH_NUMBER;
    return new HandoffCleanup(options, modules, known);
  }

  get isDone(): boolean {
    return lastUnmoved(this.#modules.clusterConfig().layout) <= this.#cleared;
  }

  /**
   * Whether the cleanup has to wait for operations of earlier layouts, which may still use the records. That is so after
   * partitions have moved, even if the next rebalance was planned before this node could clean up.
   */
  get needsDrain(): boolean {
    const { layout } = this.#modules.clusterConfig();
    const hadKeys = layout.isFullMember(this.#options.id) || this.#cleared > FIRST_EPOCH_NUMBER;
    const isOverdue = hadKeys && this.#cleared < layout.epoch.number - 1;
    return layout.transfer === undefined || isOverdue;
  }

  /** Called when there may be something to delete. */
  wake(): void {
    if (this.#running !== undefined || this.#pauses.ended || this.isDone) return;
    // A node that was declared dead by mistake keeps its data, which may still be needed.
    if (this.#modules.clusterConfig().layout.isDead(this.#options.id)) return;
    if (!this.#modules.checkInEffect()) return;
    if (this.needsDrain && !this.#modules.checkDrained()) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  async close(): Promise<void> {
    this.#pauses.end();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clusterConfig, put, telemetry } = this.#modules;
    const begunUnder = clusterConfig();
    const epoch = lastUnmoved(begunUnder.layout);
    try {
      const cleared = await this.#clear(begunUnder);
      if (cleared === undefined) return;
      const { dropped, failure } = cleared;
      if (failure !== undefined) throw new Error(`could not delete a record: ${failure}`);
      await put({ key: CLEARED_KEY, value: encodeMeta(CLEARED_KEY, epoch) });
      this.#cleared = epoch;
      telemetry.log.info(
        { records: dropped },
        "handoff cleanup complete: deleted the records that moved to other members",
      );
    } catch (error) {
      telemetry.log.warn({ err: error }, "handoff cleanup failed; will retry");
      await this.#pauses.pause(RETRY_MS);
    }
  }

  /**
   * Deletes all that it can. Partitions that move away meanwhile are left to the next run, which waits for their drain.
   * @returns the count and the first failure; undefined if this node is stopping.
   */
  async #clear(begunUnder: ClusterConfig): Promise<Cleared | undefined> {
    const { clusterConfig, storage } = this.#modules;
    const epoch = lastUnmoved(begunUnder.layout);
    // A larger page would overflow the commit queue, and each overflow delays the cleanup by a retry.
    const page = { ...PAGE, entriesMax: Math.min(PAGE.entriesMax, this.#options.commitQueueMax) };
    let dropped = 0;
    let failure: Failure["reason"] | undefined;
    for (let partition = 0; partition < clusterConfig().layout.partitionCount; partition++) {
      if (this.#isOwn(partition)) continue;
      const range = { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
      for await (const entries of metadataPages(storage, range, page)) {
        const keys = entries
          .flatMap(({ key }) => parseRecordKey(key) ?? [])
          .filter((key) => this.#isForeign(key, begunUnder) && this.#isForeign(key));
        if (keys.length > 0) await this.#renewActor(epoch);
        const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
        const responses = await this.#throttle.run(
          () => Promise.all(keys.map((key) => this.#drop(key))),
          () => ({ bytes, limitedBytes: bytes }),
        );
        const failures = responses.flatMap((response) =>
          response.kind === "ok" ? [] : [response.reason],
        );
        failure ??= failures[0];
        dropped += keys.length - failures.length;
        if (this.#pauses.ended) return undefined;
      }
    }
    return { dropped, failure };
  }

  /**
   * The cleanup also deletes versions that this node created. If it kept the same actor, its later versions would
   * appear to supersede the deleted ones. The actor is renewed before the first deletion, because a node that is
   * stopped halfway may find nothing left to delete after its restart.
   */
  async #renewActor(epoch: number): Promise<void> {
    if (this.#renewed === epoch) return;
    await this.#modules.renewActor();
    this.#renewed = epoch;
  }

  #drop(key: RecordKey): ReturnType<CommitQueue["maintain"]> {
    const canPurge = (): boolean => this.#isForeign(key);
    return this.#modules.commits.maintain({ kind: "purge", key, canPurge });
  }

  /**
   * Whether this node owns the partition for all buckets. A bucket with fewer replicas may have moved away on its own.
   */
  #isOwn(partition: number): boolean {
    const { buckets, layout } = this.#modules.clusterConfig();
    return [...new Set(buckets.values())].every((bucket) =>
      layout.replicaSet(partition, bucket).list.includes(this.#options.id),
    );
  }

  /**
   * Whether this node is not a replica of the key. Keys of buckets that it does not know yet are kept, because it may
   * be.
   */
  #isForeign(key: RecordKey, { buckets, layout } = this.#modules.clusterConfig()): boolean {
    const bucket = buckets.get(bucketOfRecordKey(key));
    if (bucket === undefined) return false;
    const list = layout.replicaSet(partitionOfRecordKey(key), bucket).list;
    return !list.includes(this.#options.id);
  }
}

/**
 * The last epoch in which no partition had more than N replicas. The cleanup runs once more before partitions move,
 * because long-delayed messages may have arrived since the last one.
 */
function lastUnmoved({ epoch, transfer }: Layout): number {
  return epoch.number - (transfer?.stage === "moving" ? 1 : 0);
}
