import type { Failure } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { FIRST_EPOCH_NUMBER } from "../../core/layout/layout.ts";
import type { Layout } from "../../core/layout/layout.ts";
import {
  bucketOfRecordKey,
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
} from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import type { MetadataStorage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { metadataPages } from "../replica/metadata-pages.ts";
import { metaKey, encodeMeta, decodeMeta } from "../store/meta.ts";

const CLEARED_KEY = metaKey("cleared");
/** Read at a time. A page is small because a node does nothing else while it handles one. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
/** The pause after the disk did not take a change. */
const RETRY_MS = 5_000;

export interface HandoffCleanupOptions {
  readonly id: NodeId;
  readonly requestTimeoutMaxMs: number;
  readonly resyncBytesPerSecond: number;
}

interface HandoffCleanupModules {
  readonly clock: Clock;
  readonly commits: Pick<CommitQueue, "maintain">;
  readonly document: () => ClusterConfig;
  /** No member goes by an earlier document any more. */
  readonly isSpread: () => boolean;
  /** Stores an entry, synced. */
  readonly put: (write: StorageWrite) => Promise<void>;
  /** From then on this node mints under a new actor. */
  readonly renewActor: () => Promise<void>;
  readonly storage: MetadataStorage;
  readonly telemetry: Telemetry;
}

interface Cleared {
  readonly dropped: number;
  readonly failure: Failure["reason"] | undefined;
}

/**
 * Drops what this node still holds of partitions that have moved away. No further change of the members begins
 * before that is done: if a partition came back, what was left here would bring back what has been deleted since.
 */
export class HandoffCleanup {
  readonly #options: HandoffCleanupOptions;
  readonly #modules: HandoffCleanupModules;
  readonly #pauses: Pauses;
  /** The newest epoch for which everything foreign was dropped. */
  #cleared: number;
  /** The newest epoch since which this node has minted under an actor of which nothing is dropped. */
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
    this.#cleared = cleared;
  }

  static async open(
    options: HandoffCleanupOptions,
    modules: HandoffCleanupModules,
  ): Promise<HandoffCleanup> {
    const isFirst = modules.document().layout.epoch.number === FIRST_EPOCH_NUMBER;
    const [bytes] = isFirst ? [] : await modules.storage.getMany([CLEARED_KEY]);
    const cleared = bytes && decodeMeta(CLEARED_KEY, bytes);
    const known = typeof cleared === "number" ? cleared : FIRST_EPOCH_NUMBER;
    return new HandoffCleanup(options, modules, known);
  }

  get areGone(): boolean {
    return lastUnmoved(this.#modules.document().layout) <= this.#cleared;
  }

  /** Called when there may be something to drop. */
  wake(): void {
    if (this.#running !== undefined || this.#pauses.ended || this.areGone) return;
    // A node that was taken for dead by mistake may still be asked for what it has.
    if (this.#modules.document().layout.isDead(this.#options.id)) return;
    if (!this.#modules.isSpread()) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  async close(): Promise<void> {
    this.#pauses.end();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { document, put, telemetry } = this.#modules;
    const { layout } = document();
    // The next change may have been planned before this node could drop what the last one has moved.
    const hadKeys = layout.isFullMember(this.#options.id) || this.#cleared > FIRST_EPOCH_NUMBER;
    const isOverdue = hadKeys && this.#cleared < layout.epoch.number - 1;
    if (layout.transfer === undefined || isOverdue) {
      // An operation that went by the former layout may still be under way here.
      await this.#pauses.pause(this.#options.requestTimeoutMaxMs);
      if (this.#pauses.ended) return;
    }
    const epoch = lastUnmoved(document().layout);
    try {
      const cleared = await this.#clear(epoch);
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

  /** Drops all that it can. @returns how many records, and why any is left; undefined: this node stops. */
  async #clear(epoch: number): Promise<Cleared | undefined> {
    const { document, storage } = this.#modules;
    let dropped = 0;
    let failure: Failure["reason"] | undefined;
    for (let partition = 0; partition < document().layout.partitionCount; partition++) {
      if (this.#isOwn(partition)) continue;
      const range = { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
      for await (const entries of metadataPages(storage, range, PAGE)) {
        const keys = entries
          .flatMap(({ key }) => parseRecordKey(key) ?? [])
          .filter((key) => this.#isForeign(key));
        if (keys.length > 0) await this.#becomeAnother(epoch);
        const answers = await Promise.all(keys.map((key) => this.#drop(key)));
        const failures = answers.flatMap((answer) => (answer.kind === "ok" ? [] : [answer.reason]));
        failure ??= failures[0];
        dropped += keys.length - failures.length;
        const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
        await this.#pauses.pause((1_000 * bytes) / this.#options.resyncBytesPerSecond);
        if (this.#pauses.ended) return undefined;
      }
    }
    return { dropped, failure };
  }

  /**
   * Versions that this node minted are dropped as well. If it went on under the same actor, its later versions would
   * make the dropped ones pass for superseded. The actor is renewed before anything is dropped, because a node that is
   * stopped halfway may find nothing left to drop after its restart.
   */
  async #becomeAnother(epoch: number): Promise<void> {
    if (this.#renewed === epoch) return;
    await this.#modules.renewActor();
    this.#renewed = epoch;
  }

  #drop(key: RecordKey): ReturnType<CommitQueue["maintain"]> {
    const canPurge = (): boolean => this.#isForeign(key);
    return this.#modules.commits.maintain({ kind: "purge", key, canPurge });
  }

  /** Whether the partition is this node's for all buckets: one with fewer replicas may have moved away alone. */
  #isOwn(partition: number): boolean {
    const { buckets, layout } = this.#modules.document();
    return [...new Set(buckets.values())].every((bucket) =>
      layout.replicaSet(partition, bucket).list.includes(this.#options.id),
    );
  }

  /** Keys of a bucket that this node has not heard of yet are kept, because it may be a replica of them. */
  #isForeign(key: RecordKey): boolean {
    const { buckets, layout } = this.#modules.document();
    const bucket = buckets.get(bucketOfRecordKey(key));
    if (bucket === undefined) return false;
    const list = layout.replicaSet(partitionOfRecordKey(key), bucket).list;
    return !list.includes(this.#options.id);
  }
}

/**
 * The last epoch in which no partition had more than N replicas. Before partitions move, everything foreign is
 * dropped once more, because messages that were under way for very long may have arrived since.
 */
function lastUnmoved({ epoch, transfer }: Layout): number {
  return epoch.number - (transfer?.stage === "moving" ? 1 : 0);
}
