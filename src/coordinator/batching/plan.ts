import { KvError } from "../../core/errors.ts";
import { labelOfWrite, type OperationLabel } from "../../core/key-operations.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { dependsOnConfig } from "../../core/layout/replica-set.ts";
import { GROUPED_VALUE_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import { isWritable } from "../../core/mirror/mirror.ts";
import type { BatchItem } from "../../ports/operations.ts";
import { quorumOf, targetOf, type Target } from "../target.ts";

export type ReadItem = Extract<BatchItem, { kind: "read" }>;

export interface Indexed {
  readonly at: number;
  readonly item: BatchItem;
}

export interface RoutedItem extends Indexed {
  readonly target: Target;
  /** R or W. */
  readonly quorum: number;
}

/** Items that are admitted as one operation, because they have the same bucket and kind. */
export interface Group {
  readonly op: OperationLabel;
  /** In the order of the batch. */
  readonly items: [RoutedItem, ...RoutedItem[]];
  readonly needsLease: boolean;
}

interface BatchPlan {
  readonly groups: readonly Group[];
  /** Items that are admitted one by one. That includes invalid ones, which then get their usual errors. */
  readonly singles: readonly Indexed[];
}

/** Picks the replicas of a batch's items, and divides them into groups. */
export function planBatch(items: readonly Indexed[], config: ClusterConfig): BatchPlan {
  const groups: Group[] = [];
  const singles: Indexed[] = [];
  for (const indexed of items) {
    const routed = route(indexed, config);
    if (routed === undefined) {
      singles.push(indexed);
      continue;
    }
    const { item, quorum, target } = routed;
    const op = labelOf(item);
    const needsLease = dependsOnConfig(quorum, target.replicas);
    const group = groups.findLast(
      (it) =>
        it.items[0].item.bucket === item.bucket && it.op === op && it.needsLease === needsLease,
    );
    if (group === undefined) groups.push({ op, items: [routed], needsLease });
    else group.items.push(routed);
  }
  return { groups, singles };
}

export function labelOf(item: BatchItem): OperationLabel {
  return item.kind === "read" ? "read" : labelOfWrite(item.content, item.update);
}

/** @returns undefined if the item cannot be in a group */
function route({ at, item }: Indexed, config: ClusterConfig): RoutedItem | undefined {
  try {
    const target = targetOf(config, item);
    if (!canGroup(item, target)) return undefined;
    const quorum =
      item.kind === "read" ? quorumOf("r", item.r, target) : quorumOf("w", item.w, target);
    return { at, item, target, quorum };
  } catch (error) {
    // An invalid item fails again as a single operation, which reports the error for that item alone.
    if (error instanceof KvError) return undefined;
    throw error;
  }
}

/**
 * A read in a session may fetch a large value. A write that is too large or goes to a read-only mirror is refused,
 * which must not fail the others.
 */
function canGroup(item: BatchItem, { properties, mirror }: Target): boolean {
  if (item.session !== undefined) return false;
  if (item.kind === "read") return true;
  const bytes = item.content?.value.length ?? 0;
  const bytesMax = Math.min(GROUPED_VALUE_BYTES_MAX, properties.valueBytesMax);
  return bytes <= bytesMax && isWritable(mirror);
}
