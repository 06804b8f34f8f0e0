import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { FIRST_EPOCH_NUMBER } from "../../core/layout/layout.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { metaKey, encodeMeta, decodeMeta } from "../store/meta.ts";
import type { MissingPartitions } from "../resync/copier.ts";

const INBOUND_KEY = metaKey("arrivals");

/** The partitions that are still to be copied in one layout epoch. */
interface Entry {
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
 * Tracks the partitions that are moving to this node and have yet to be copied from their previous replicas. The node
 * already counts as their replica. That is safe because, during the move, every quorum includes as many of the previous
 * replicas as before.
 */
export class InboundTransfers implements MissingPartitions {
  readonly areInbound = true;
  readonly #id: NodeId;
  readonly #modules: InboundTransfersModules;
  #entry: Entry;

  private constructor(id: NodeId, modules: InboundTransfersModules, stored: Entry | undefined) {
    this.#id = id;
    this.#modules = modules;
    this.#entry = stored ?? { epoch: 0, left: [] };
    this.onConfig();
  }

  static async open(id: NodeId, modules: InboundTransfersModules): Promise<InboundTransfers> {
    const isFirst = modules.clusterConfig().layout.epoch.number === FIRST_EPOCH_NUMBER;
    const [bytes] = isFirst ? [] : await modules.storage.getMany([INBOUND_KEY]);
    const stored = bytes && decodeMeta(INBOUND_KEY, bytes);
    return new InboundTransfers(id, modules, isEntry(stored) ? stored : undefined);
  }

  /** The partitions to copy now; empty while an operation may still write to the previous replicas alone. */
  checkToCopy(): readonly number[] {
    const { left } = this.#entry;
    return left.length > 0 && this.#modules.checkDrained() ? left : [];
  }

  get generation(): number {
    return this.#entry.epoch;
  }

  get isFullyInSync(): boolean {
    return this.#entry.left.length === 0;
  }

  /** The number of partitions still to be copied. */
  get left(): number {
    return this.#entry.left.length;
  }

  /**
   * Resets the list for a new epoch. Progress within an epoch is on disk; without that entry, everything is copied
   * again.
   */
  onConfig(): void {
    const clusterConfig = this.#modules.clusterConfig();
    const epoch = clusterConfig.layout.epoch.number;
    if (this.#entry.epoch === epoch) return;
    this.#update({ epoch, left: gainedBy(clusterConfig, this.#id) });
  }

  async copied(partition: number, generation: number): Promise<void> {
    const { epoch, left } = this.#entry;
    if (epoch !== generation) return;
    const entry = { epoch, left: left.filter((other) => other !== partition) };
    try {
      await this.#modules.put({ key: INBOUND_KEY, value: encodeMeta(INBOUND_KEY, entry) });
    } catch (error) {
      this.#modules.telemetry.log.warn(
        { err: error },
        "could not store the progress of the inbound transfer",
      );
      return;
    }
    if (this.#entry.epoch !== epoch) return;
    this.#update(entry);
  }

  #update(entry: Entry): void {
    this.#entry = entry;
    this.#modules.telemetry.metrics.arrivingPartitions.with().set(entry.left.length);
  }
}

function gainedBy({ layout, buckets }: ClusterConfig, node: NodeId): readonly number[] {
  if (layout.transfer?.stage !== "moving") return [];
  const alike = [...new Set(buckets.values())];
  const partitions = Array.from({ length: layout.partitionCount }, (_, partition) => partition);
  return partitions.filter((partition) =>
    alike.some((bucket) => layout.gaining(partition, bucket).includes(node)),
  );
}

function isEntry(value: unknown): value is Entry {
  if (typeof value !== "object" || value === null) return false;
  const { epoch, left } = value as Readonly<Record<string, unknown>>;
  return Number.isSafeInteger(epoch) && Array.isArray(left) && left.every(Number.isSafeInteger);
}
