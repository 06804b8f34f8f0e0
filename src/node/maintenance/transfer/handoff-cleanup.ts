import { assert } from "../../../core/assert.ts";
import type { Failure } from "../../../core/response.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { FIRST_EPOCH_NUMBER, type Layout } from "../../../core/layout/layout.ts";
import {
  bucketOfRecordKey,
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
  type RecordKey,
} from "../../../core/record-key.ts";
import type { MetadataStorage, StorageWrite } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { Pacer } from "../../background/pacer.ts";
import { ResumableScan } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import { nextMetadataPage, type KeyCursor } from "../../replica/metadata-pages.ts";
import { metaKey, encodeMeta, decodeMeta } from "../../replica/store/meta.ts";
import {
  pageCost,
  transferPacer,
  type TransferPaceModules,
  type TransferPaceOptions,
} from "../../cluster/resync/transfer-pace.ts";

const CLEARED_KEY = metaKey("cleared");
/** Pages are small because processing one blocks the event loop. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
/** Clients' writes wait for the commit of a page, so pages are smaller while clients are busy. */
const BUSY_ENTRIES_MAX = 64;
/** The pause after a failed write. */
const RETRY_MS = 5_000;

interface HandoffCleanupOptions extends TransferPaceOptions {
  readonly id: NodeId;
  readonly commitQueueMax: number;
}

interface HandoffCleanupModules extends TransferPaceModules {
  readonly commits: Pick<CommitQueue, "maintain" | "put">;
  /** Whether the current cluster configuration is in effect: no node can begin an operation with an older one. */
  readonly checkInEffect: () => boolean;
  /** Whether all operations that use an earlier layout have ended, on all nodes. */
  readonly checkDrained: () => boolean;
  /** Writes metadata with fsync. */
  readonly put: (write: StorageWrite) => Promise<void>;
  readonly renewActor: () => Promise<void>;
  readonly storage: MetadataStorage;
  readonly telemetry: Telemetry;
}

interface Cursor extends KeyCursor {
  /** The layout epoch that the run cleans up after. */
  readonly epoch: number;
  partition: number;
  dropped: number;
  failure?: Failure["reason"] | undefined;
}

/**
 * Deletes the records of partitions that a rebalance has moved to other members. It leaves no tombstones.
 *
 * A rebalance (`layout.transfer`) raises the epoch three times: for the stage `planned`, for `moving`, in which the new
 * replicas copy, and when it completes.
 *
 * Invariant: a record is deleted only if this node is not a replica of its key, both in the configuration with which
 * the run began and in the current one at the time of the commit. While a partition moves, its previous replicas remain
 * replicas, so nothing is deleted until the new ones have copied it. The run also waits until the configuration is in
 * effect, and until the operations that used this node as a replica have ended (`needsDrain`). Such an operation could
 * otherwise take this node's empty response to mean that the key is absent, or store a record here afterwards.
 *
 * The cleanup must also finish before a partition can move back. Suppose that a partition moves from n1 to n4, and n1
 * keeps its records. A client deletes a key, and the replicas later collect the tombstone. If the partition then
 * returned to n1, its old value would be the only version of the key, and a repair would spread it. So until its
 * cleanup `isDone`, n1 reports `transferring` in its heartbeats, which holds up a rebalance that gives it partitions.
 */
export class HandoffCleanup extends Worker {
  readonly #options: HandoffCleanupOptions;
  readonly #modules: HandoffCleanupModules;
  readonly #pacer: Pacer;
  readonly #scan: ResumableScan<Cursor>;
  /** The newest layout epoch for which the cleanup is complete. */
  #clearedEpoch: number;
  /** The newest layout epoch for which the cleanup has renewed the actor. */
  #actorRenewedInEpoch = 0;

  private constructor(
    options: HandoffCleanupOptions,
    modules: HandoffCleanupModules,
    clearedEpoch: number,
  ) {
    super(modules, {
      name: "handoff-cleanup",
      run: () => this.#run(),
      retryMs: RETRY_MS,
      onError: (err) => modules.telemetry.log.warn({ err }, "handoff cleanup failed; will retry"),
    });
    this.#options = options;
    this.#modules = modules;
    // `canWait`: the cleanup restores no redundancy, so it yields more to clients than the copying of partitions does.
    this.#pacer = transferPacer(this, { ...options, canWait: true }, modules);
    this.#scan = new ResumableScan("handoff", this, modules);
    this.#clearedEpoch = clearedEpoch;
  }

  static async open(
    options: HandoffCleanupOptions,
    modules: HandoffCleanupModules,
  ): Promise<HandoffCleanup> {
    // No partition has moved in the first layout epoch, so there is nothing to read.
    const isFirstEpoch = modules.clusterConfig().layout.epoch.number === FIRST_EPOCH_NUMBER;
    const [bytes] = isFirstEpoch ? [] : await modules.storage.getMany([CLEARED_KEY]);
    const cleared = bytes && decodeMeta(CLEARED_KEY, bytes);
    const known = typeof cleared === "number" ? cleared : FIRST_EPOCH_NUMBER;
    return new HandoffCleanup(options, modules, known);
  }

  get isDone(): boolean {
    return epochToClear(this.#modules.clusterConfig().layout) <= this.#clearedEpoch;
  }

  /**
   * Whether the cleanup has to wait for the drain: the end of all operations of earlier layouts, which may still use
   * the records. Between rebalances it always does. During one, it does only if it is overdue: it has not cleaned up
   * for the previous epoch.
   *
   * Say that a rebalance completes in epoch 4, and the next is `planned` in 5 and `moving` in 6. Neither stage takes a
   * partition away. So in epoch 5, a node that has cleaned up for 4 has already waited for the drain that matters. A
   * node that has not is overdue. `planned` has a cleanup of its own, for records that delayed repairs have stored since
   * (`epochToClear`), so a node in epoch 6 that has not done that one is overdue too.
   */
  get needsDrain(): boolean {
    const { layout } = this.#modules.clusterConfig();
    // A joining node that has never cleaned up is new to the cluster, so no earlier operation can need its records.
    const mayHaveRecords =
      layout.isFullMember(this.#options.id) || this.#clearedEpoch > FIRST_EPOCH_NUMBER;
    const isOverdue = mayHaveRecords && this.#clearedEpoch < layout.epoch.number - 1;
    return layout.transfer === undefined || isOverdue;
  }

  /** Woken by heartbeats and configuration changes, so a run that returns early is repeated. */
  async #run(): Promise<void> {
    const { checkDrained, checkInEffect, clusterConfig, put, telemetry } = this.#modules;
    const configAtStart = clusterConfig();
    // A node that was declared dead by mistake keeps its data, which may still be needed.
    if (this.isDone || configAtStart.layout.isDead(this.#options.id)) return;
    if (!checkInEffect() || (this.needsDrain && !checkDrained())) return;
    const epoch = epochToClear(configAtStart.layout);
    // The arguments are the initial cursor, the step, and whether a saved cursor may be resumed.
    const finalCursor = await this.#scan.run(
      { epoch, partition: 0, dropped: 0 },
      (cursor) => this.#clearPage(cursor, configAtStart),
      (cursor) => cursor.epoch === epoch,
    );
    // The worker was stopped.
    if (finalCursor === undefined) return;
    const { dropped, failure } = finalCursor;
    if (failure !== undefined) throw new Error(`could not delete a record: ${failure}`);
    await put({ key: CLEARED_KEY, value: encodeMeta(CLEARED_KEY, epoch) });
    this.#clearedEpoch = epoch;
    telemetry.log.info(
      { records: dropped },
      "handoff cleanup complete: deleted the records that moved to other members",
    );
  }

  /**
   * Deletes what it can of the next page. Partitions that move away meanwhile are left to the next run, which waits for
   * their drain.
   * @returns whether more is left
   */
  async #clearPage(cursor: Cursor, configAtStart: ClusterConfig): Promise<boolean> {
    const { partitionCount } = configAtStart.layout;
    while (cursor.partition < partitionCount && this.#isReplicaOfAllBuckets(cursor.partition))
      cursor.partition += 1;
    const { epoch, partition } = cursor;
    if (partition === partitionCount) return false;
    const entriesMax = this.#pacer.isYielding ? BUSY_ENTRIES_MAX : PAGE.entriesMax;
    // A larger page would overflow the commit queue, and each overflow delays the cleanup by a retry.
    const page = { ...PAGE, entriesMax: Math.min(entriesMax, this.#options.commitQueueMax) };
    const range = { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
    // A `cursor.after` from a skipped partition lies before the range, and is ignored.
    const { entries, after } = await nextMetadataPage(this.#modules.storage, range, page, cursor);
    // The invariant's two checks: in the configuration with which the run began, and in the current one.
    const keys = entries
      .flatMap(({ key }) => parseRecordKey(key) ?? [])
      .filter((key) => this.#hasMovedAway(key, configAtStart) && this.#hasMovedAway(key));
    if (keys.length > 0) await this.#renewActor(epoch);
    const responses = await this.#pacer.step(
      () => Promise.all(keys.map((key) => this.#purge(key))),
      () => pageCost(entries.reduce((sum, { value }) => sum + value.length, 0)),
    );
    for (const response of responses) {
      if (response.kind === "ok") cursor.dropped += 1;
      else cursor.failure ??= response.reason;
    }
    cursor.after = after;
    if (after === undefined) cursor.partition += 1;
    return true;
  }

  /**
   * Gives this node a new actor id for the versions that it creates in `siblings` buckets. A version vector has one
   * timestamp per actor, which covers all of the actor's earlier versions, so an actor must keep all of its own. Say
   * that n1 deletes its version at 10, gets the partition back, and writes one at 20. A client that overwrites that one
   * would also supersede the one at 10 on other replicas, without having seen it.
   *
   * The actor is renewed before the first deletion, because a node that is stopped halfway may find nothing left to
   * delete after its restart.
   */
  async #renewActor(epoch: number): Promise<void> {
    if (this.#actorRenewedInEpoch === epoch) return;
    await this.#modules.renewActor();
    this.#actorRenewedInEpoch = epoch;
  }

  #purge(key: RecordKey): ReturnType<CommitQueue["maintain"]> {
    assert(this.#actorRenewedInEpoch > this.#clearedEpoch, "a new actor precedes any deletion");
    // The commit queue checks once more, because the configuration may change while the deletion waits there.
    const canPurge = (): boolean => this.#hasMovedAway(key);
    return this.#modules.commits.maintain({ kind: "purge", key, canPurge });
  }

  /** Whether the partition has nothing to delete. This node may have lost it only for the buckets with a small N. */
  #isReplicaOfAllBuckets(partition: number): boolean {
    const { buckets, layout } = this.#modules.clusterConfig();
    return [...new Set(buckets.values())].every((bucket) =>
      layout.replicaSet(partition, bucket).list.includes(this.#options.id),
    );
  }

  /** Whether this node is not a replica of the key. False for an unknown bucket, of which it may be a replica. */
  #hasMovedAway(key: RecordKey, { buckets, layout } = this.#modules.clusterConfig()): boolean {
    const bucket = buckets.get(bucketOfRecordKey(key));
    if (bucket === undefined) return false;
    const list = layout.replicaSet(partitionOfRecordKey(key), bucket).list;
    return !list.includes(this.#options.id);
  }
}

/**
 * The epoch that needs a cleanup. If a rebalance is `planned` in epoch 5, `moving` in 6 and complete in 7, those are 5,
 * 5 and 7: `moving` needs none of its own, because the previous replicas keep their partitions. The cleanup for
 * `planned` deletes the records that long-delayed repairs have stored since the last one, before partitions move.
 */
function epochToClear({ epoch, transfer }: Layout): number {
  return epoch.number - (transfer?.stage === "moving" ? 1 : 0);
}
