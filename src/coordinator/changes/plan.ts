import { logsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { CursorScope, ChangeCursor } from "../../core/changes/change-cursor.ts";
import type { LogSlice } from "../../core/changes/log-slice.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { KvError } from "../../core/errors.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { PlacedBucket } from "../../core/record-key.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Change, ChangesResult } from "../../ports/operations.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { propertiesOf } from "../target.ts";
import type { ReadAndRepair } from "./resolve-changes.ts";
import type { Mirror } from "../../core/mirror/mirror.ts";

// The inputs and results of building a change feed page. It comes from the logs (`read-logs.ts`) or from a snapshot
// (`snapshot.ts`), and mirrors, which replicate a bucket to another cluster, have their own variants of both
// (`coordinator/mirror/record-feed.ts`).

/** `CursorScope` adds the feed's bucket and key prefix, and the `members` that store a part of the bucket. */
export interface ChangesPlan extends CursorScope {
  readonly feed: CursorScope["feed"] & PlacedBucket;
  /** The version of the cluster configuration that enabled the bucket's change feed. */
  readonly since: number;
  /** A partition's replicas and quorum sizes. */
  readonly replicasOf: (partition: number) => ReplicaSet;
  /** The most keys in the page. */
  readonly limit: number;
  /** If a log has more entries than this, and `limit` would take them, the page only reports a `backlog`. */
  readonly entriesMax?: number;
  /** Subscribers with later cursors will take their parts of the page (`shared-page.ts`). */
  readonly isShared?: boolean;
  /** If no complete page can be built, a partial one will do (`partial-page.ts`). */
  readonly acceptsPartial?: boolean | undefined;
  /** The changes may keep the values that are at hand, which `addValues` then need not read. */
  readonly withValues?: boolean;
  /** Set if the bucket is replicated to or from another cluster. */
  readonly mirror: Mirror | undefined;
  /** Set by mirrors, which need full records, to replace `readLogs` and `snapshotPage`. */
  readonly readPage?: (cursor: ChangeCursor) => Promise<PageAttempt>;
  /** Minimum time for which tombstones are kept. A cursor that is older may have missed deletes. */
  readonly deletesKeptMs: number;
  readonly deadline: Instant;
  /** Adds values if they were requested. Returns the first changes, as many as fit into the page: at least one. */
  readonly addValues: (changes: readonly Change[]) => Promise<readonly Change[]>;
}

export interface ChangesModules {
  readonly clock: Clock;
  /** The cluster GC watermark: all replicas agree up to this timestamp. */
  readonly clusterWatermark: () => HlcTimestamp;
  readonly readAndRepair: ReadAndRepair;
  readonly replicas: Replicas;
  readonly timestamps: Pick<Timestamps, "latest">;
}

export interface ChangesPage {
  readonly changes: readonly Change[];
  readonly cursor: ChangeCursor;
  /** If the request had no cursor: the one that was created for it, from which this page was read. */
  readonly start?: ChangeCursor | undefined;
  /** The page includes every change made before the coordinator began to build it. */
  readonly isCurrent: boolean;
  readonly partial?: ChangesResult["partial"];
  /** In a client's page from the logs: the entries that it was built from. */
  readonly slices?: ReadonlyMap<NodeId, LogSlice>;
  /** Set if the page is empty because of `entriesMax`. For each long log, an entry after which it has many more. */
  readonly backlog?: readonly (readonly [NodeId, number])[];
  /** Set in a mirror's page that would be current if the logs of these members were available. */
  readonly missingMembers?: readonly NodeId[] | undefined;
}

export interface PageAttempt {
  /** undefined if too few members can continue from the cursor. */
  readonly page: ChangesPage | undefined;
  /** The members that were queried, and those of them that did not respond. */
  readonly queried: readonly NodeId[];
  readonly unresponsive: readonly NodeId[];
}

/** How many partitions have too few replicas for a page without these members. */
export function partitionsLostWith(
  down: readonly NodeId[],
  { replicasOf }: Pick<ChangesPlan, "replicasOf">,
): number {
  let lost = 0;
  for (let partition = 0; down.length > 0 && partition < PARTITION_COUNT; partition++) {
    const replicas = replicasOf(partition);
    const up = replicas.list.filter((node) => !down.includes(node));
    if (up.length < logsNeeded(replicas)) lost += 1;
  }
  return lost;
}

/** Where a bucket is stored: the replicas of each partition, and all members among them. */
type Placement = Pick<ChangesPlan, "replicasOf" | "members">;

/** Caches replica sets, since many subscribers use the same cluster configuration. */
const PLACEMENTS = new WeakMap<ClusterConfig, Map<BucketName, Placement>>();

/** @throws KvError `bucket-not-found`, `changes-off` */
export function planOf(
  clusterConfig: ClusterConfig,
  { feed, ...bounds }: Pick<ChangesPlan, "feed" | "limit" | "deadline" | "addValues">,
): ChangesPlan {
  const { bucket } = feed;
  const {
    changesSince: since,
    deletesKeptSeconds,
    partitionSegments,
  } = propertiesOf(clusterConfig, bucket);
  if (since === undefined) {
    const detail = `bucket '${bucket}' has no change feed: its property 'changes' is off`;
    throw new KvError("changes-off", detail);
  }
  return {
    feed: { ...feed, partitionSegments },
    clusterConfig,
    since,
    mirror: clusterConfig.mirrors?.get(bucket),
    ...placementIn(clusterConfig, bucket),
    ...bounds,
    deletesKeptMs: 1_000 * deletesKeptSeconds,
  };
}

/** @throws KvError `bucket-not-found` */
export function placementIn(clusterConfig: ClusterConfig, bucket: BucketName): Placement {
  const byBucket = PLACEMENTS.getOrInsertComputed(clusterConfig, () => new Map());
  return byBucket.getOrInsertComputed(bucket, () => placementOf(clusterConfig, bucket));
}

function placementOf(clusterConfig: ClusterConfig, bucket: BucketName): Placement {
  const properties = propertiesOf(clusterConfig, bucket);
  const sets = Array.from({ length: PARTITION_COUNT }, (_, partition) =>
    clusterConfig.layout.replicaSet(partition, properties),
  );
  const members = [...new Set(sets.flatMap(({ list }) => list))];
  return { replicasOf: (partition) => sets[partition] ?? NO_SET, members };
}

/** Only for the type checker: every partition has a set. */
const NO_SET: ReplicaSet = { list: [], n: 1, r: 1, w: 1, extra: 0 };
