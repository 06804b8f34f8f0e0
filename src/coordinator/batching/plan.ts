import type { Durability } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { dependsOnConfig, type ReplicaSet } from "../../core/layout/replica-set.ts";
import { GROUP_BYTES_MAX, GROUPED_VALUE_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import type { BatchItem, BatchResult } from "../../ports/operations.ts";
import { quorumOf, targetOf, type Target } from "../target.ts";
import { isWritable } from "../../core/mirror/mirror.ts";
import { labelOfWrite, type OperationLabel } from "../../core/key-operations.ts";
import type { Deadline } from "../rounds/deadline.ts";

export type ReadItem = Extract<BatchItem, { kind: "read" }>;
export type WriteItem = Extract<BatchItem, { kind: "write" }>;

/** An item and its index in the batch. */
export interface Indexed<I extends BatchItem = BatchItem> {
  readonly at: number;
  readonly item: I;
}

/** An item with its replicas. Groups call their items keys. */
export interface GroupedKey<I extends BatchItem = BatchItem> extends Indexed<I> {
  readonly target: Target;
}

/** The keys of a group that have the same replicas, perhaps in another order of preference. */
export type Subgroup<I extends BatchItem> = [GroupedKey<I>, ...GroupedKey<I>[]];

/**
 * Items that share their bucket and quorum settings, and so go through their rounds together. A round sends requests to
 * the replicas and waits for a quorum of responses.
 */
export interface Group<I extends BatchItem = BatchItem> {
  readonly op: OperationLabel;
  /** Any key shows the bucket and its properties, so the group keeps its first one at hand. */
  readonly first: GroupedKey<I>;
  /** In the order of the batch, including `first`. */
  readonly keys: GroupedKey<I>[];
  /** The same keys by replica set. */
  readonly subgroups: Map<string, Subgroup<I>>;
  /**
   * Whether its quorums must overlap those of other operations. An outdated layout would break that, so the coordinator
   * needs the configuration lease.
   */
  readonly needsLease: boolean;
  /** R or W. */
  readonly quorumSize: number;
  readonly durability: Durability | undefined;
  /** The total size of the values that it writes. A group is full at `GROUP_BYTES_MAX`. */
  valueBytes: number;
}

/**
 * An admitted group, as its rounds see it. They call either `settle` or `runAsSingle` for each key, unless they throw.
 */
export interface GroupRun {
  readonly deadline: Deadline;
  settle(key: Indexed, result: BatchResult): void;
  /**
   * Takes the item out of the group, and starts it as a single operation. A write must not have been sent with a
   * timestamp yet, unless its write id will be recognised. Otherwise it could be stored under two timestamps, and
   * readers could see its value, then another write's, and then its value again.
   *
   * @param size for a read, `small` if a replica has shown that its value is small. It then bypasses the concurrency
   *   limit for large reads.
   */
  runAsSingle(key: Indexed<BatchItem>, size?: "small" | "unknown"): void;
}

interface BatchPlan {
  readonly reads: readonly Group<ReadItem>[];
  readonly writes: readonly Group<WriteItem>[];
  /** Items that run as single operations. That includes invalid ones, which then get their usual errors. */
  readonly singles: readonly Indexed[];
}

/**
 * Divides the items of a batch into groups that can share their messages, and the rest, which run as single operations.
 */
export class Planner {
  /** Caches `#idOf`. A layout returns the same object for a replica set each time. */
  readonly #setIds = new WeakMap<ReplicaSet, string>();

  plan(items: readonly Indexed[], config: ClusterConfig): BatchPlan {
    const reads: Group<ReadItem>[] = [];
    const writes: Group<WriteItem>[] = [];
    const singles: Indexed[] = [];
    for (const { at, item } of items) {
      try {
        const target = targetOf(config, item);
        if (!canGroup(item, target)) singles.push({ at, item });
        else if (item.kind === "read") this.#add(reads, { at, item, target });
        else this.#add(writes, { at, item, target });
      } catch (error) {
        // An invalid item fails again as a single operation, which reports the error for that item alone.
        if (!(error instanceof KvError)) throw error;
        singles.push({ at, item });
      }
    }
    return { reads, writes, singles };
  }

  /** @throws KvError `parameter-invalid` */
  #add<I extends BatchItem>(groups: Group<I>[], key: GroupedKey<I>): void {
    const { target } = key;
    const item: BatchItem = key.item;
    const isRead = item.kind === "read";
    const op = isRead ? "read" : labelOfWrite(item.content, item.update);
    const quorumSize = isRead ? quorumOf("r", item.r, target) : quorumOf("w", item.w, target);
    const durability = isRead ? undefined : (item.durability ?? target.properties.durability);
    const valueBytes = isRead ? 0 : (item.content?.value.length ?? 0);
    const needsLease = dependsOnConfig(quorumSize, target.replicas);
    // The last match, because earlier groups with these settings are full.
    let group = groups.findLast(
      (other) =>
        other.first.item.bucket === item.bucket &&
        other.op === op &&
        other.quorumSize === quorumSize &&
        other.needsLease === needsLease &&
        other.durability === durability,
    );
    if (group === undefined || group.valueBytes + valueBytes > GROUP_BYTES_MAX) {
      const subgroups = new Map<string, Subgroup<I>>();
      group = {
        op,
        first: key,
        keys: [],
        subgroups,
        needsLease,
        quorumSize,
        durability,
        valueBytes: 0,
      };
      groups.push(group);
    }
    const id = this.#idOf(target.replicas);
    const subgroup = group.subgroups.get(id);
    if (subgroup === undefined) group.subgroups.set(id, [key]);
    else subgroup.push(key);
    group.keys.push(key);
    group.valueBytes += valueBytes;
  }

  /** Equal for sets with the same replicas, in any order, and the same quorum sizes. */
  #idOf(set: ReplicaSet): string {
    let id = this.#setIds.get(set);
    if (id === undefined) {
      id = [set.n, set.r, set.w, ...set.list.toSorted()].join();
      this.#setIds.set(set, id);
    }
    return id;
  }
}

/**
 * An item with a session may need further rounds, and a write that is too large or goes to a read-only mirror needs the
 * handling of a single write.
 */
function canGroup(item: BatchItem, { properties, mirror }: Target): boolean {
  if (item.session !== undefined) return false;
  if (item.kind === "read") return true;
  const bytes = item.content?.value.length ?? 0;
  const bytesMax = Math.min(GROUPED_VALUE_BYTES_MAX, properties.valueBytesMax);
  return bytes <= bytesMax && isWritable(mirror);
}
