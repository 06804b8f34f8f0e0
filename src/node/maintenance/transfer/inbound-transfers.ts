import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { FIRST_EPOCH_NUMBER } from "../../../core/layout/layout.ts";
import type { Storage, StorageWrite } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { metaKey, encodeMeta, decodeMeta } from "../../replica/store/meta.ts";
import type { MissingPartitions } from "../../cluster/resync/copier.ts";

const INBOUND_KEY = metaKey("arrivals");

/** The partitions still to be copied in one epoch. Stored as JSON. */
interface Progress {
  readonly epoch: number;
  readonly left: readonly number[];
}

interface InboundTransfersModules {
  readonly clusterConfig: () => ClusterConfig;
  /** Whether all operations that use an earlier layout have ended, on all nodes. */
  readonly checkDrained: () => boolean;
  /** Writes metadata with fsync. */
  readonly put: (write: StorageWrite) => Promise<void>;
  readonly storage: Storage;
  readonly telemetry: Telemetry;
}

/**
 * Tracks the partitions that a rebalance is moving to this node, and that it has yet to copy. The copier that also
 * serves resyncs does the copying, and the rebalance cannot finish until the list is empty.
 *
 * The node counts as a replica from the start, although it has no data yet. That is safe because quorums grow during
 * the move: with N=3 and R=2, a read needs three of the four replicas, and so at least two of the previous ones.
 */
export class InboundTransfers implements MissingPartitions {
  /** Tells the copier that a rebalance brings these partitions. In a resync, the data directory has lost them. */
  readonly areInbound = true;
  readonly #id: NodeId;
  readonly #modules: InboundTransfersModules;
  #progress: Progress;

  private constructor(id: NodeId, modules: InboundTransfersModules, stored: Progress | undefined) {
    this.#id = id;
    this.#modules = modules;
    // No layout has epoch 0, so without stored progress `onConfig` computes the list.
    this.#progress = stored ?? { epoch: 0, left: [] };
    this.#update(this.#progress);
    this.onConfig();
  }

  static async open(id: NodeId, modules: InboundTransfersModules): Promise<InboundTransfers> {
    // A cluster in its first epoch has never rebalanced, so there is no progress to read.
    const isFirstEpoch = modules.clusterConfig().layout.epoch.number === FIRST_EPOCH_NUMBER;
    const [bytes] = isFirstEpoch ? [] : await modules.storage.getMany([INBOUND_KEY]);
    const stored = bytes && decodeMeta(INBOUND_KEY, bytes);
    return new InboundTransfers(id, modules, isProgress(stored) ? stored : undefined);
  }

  /** The partitions to copy now; empty while an operation may still write to the previous replicas alone. */
  checkToCopy(): readonly number[] {
    const { left } = this.#progress;
    return left.length > 0 && this.#modules.checkDrained() ? left : [];
  }

  /** The epoch. The copier passes it back to {@link copied}, so that a copy for an earlier epoch does not count. */
  get generation(): number {
    return this.#progress.epoch;
  }

  get isFullyInSync(): boolean {
    return this.#progress.left.length === 0;
  }

  /** The number of partitions still to be copied. */
  get left(): number {
    return this.#progress.left.length;
  }

  /** Starts a new list if the epoch has changed. A restart within an epoch continues with the stored list. */
  onConfig(): void {
    const clusterConfig = this.#modules.clusterConfig();
    const epoch = clusterConfig.layout.epoch.number;
    if (this.#progress.epoch === epoch) return;
    this.#update({ epoch, left: gainedBy(clusterConfig, this.#id) });
  }

  /** Records that the partition was copied, unless the epoch (`generation`) has changed since the copy began. */
  async copied(partition: number, generation: number): Promise<void> {
    const { epoch, left } = this.#progress;
    if (epoch !== generation) return;
    const progress = { epoch, left: left.filter((other) => other !== partition) };
    try {
      await this.#modules.put({ key: INBOUND_KEY, value: encodeMeta(INBOUND_KEY, progress) });
    } catch (error) {
      // The partition stays on the list, and is copied again.
      this.#modules.telemetry.log.warn(
        { err: error },
        "could not store the progress of the inbound transfer",
      );
      return;
    }
    // `onConfig` may have started a new list during the write.
    if (this.#progress.epoch !== epoch) return;
    this.#update(progress);
  }

  #update(progress: Progress): void {
    this.#progress = progress;
    this.#modules.telemetry.metrics.arrivingPartitions.with().set(progress.left.length);
  }
}

/** The partitions of which the node becomes a replica for any bucket. Buckets can differ in N, and so in replicas. */
function gainedBy({ layout, buckets }: ClusterConfig, node: NodeId): readonly number[] {
  // In the earlier stage, `planned`, joining members are connected but no partition moves yet.
  if (layout.transfer?.stage !== "moving") return [];
  const distinctBuckets = [...new Set(buckets.values())];
  const partitions = Array.from({ length: layout.partitionCount }, (_, partition) => partition);
  return partitions.filter((partition) =>
    distinctBuckets.some((bucket) => layout.gaining(partition, bucket).includes(node)),
  );
}

function isProgress(value: unknown): value is Progress {
  if (typeof value !== "object" || value === null) return false;
  const { epoch, left } = value as Readonly<Record<string, unknown>>;
  return Number.isSafeInteger(epoch) && Array.isArray(left) && left.every(Number.isSafeInteger);
}
