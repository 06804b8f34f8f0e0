import type { BucketEffect } from "./report.ts";
import type { ClusterStatus } from "../client/calls/cluster-status.ts";
import { hasProperty, newBucket } from "../core/buckets/bucket-properties.ts";
import { majority } from "../core/buckets/bucket.ts";
import type { Bucket } from "../core/layout/replica-set.ts";
import type { Layout } from "../core/layout/layout.ts";
import { LATE_PEER } from "../core/membership/failure-detector.ts";
import { isDiskFull } from "./limits/disks.ts";
import { layoutOf } from "./placement.ts";
import { newestOf } from "./progress.ts";
import { readObstacle, writeObstacle, type Absent } from "../core/quorum/availability.ts";
import { quorumsInUse } from "../core/buckets/quorum-transition.ts";

type BucketStatus = ClusterStatus["buckets"][number];

type Counts = Pick<BucketEffect, "unreadable" | "unwritable" | "lost">;

type MemberStatus = ClusterStatus["members"][number];

const isDown = ({ state }: MemberStatus): boolean => state === "unreachable";
/** A suspect member counts as down unless it is merely slow. */
export const mayBeDown = (member: MemberStatus): boolean =>
  isDown(member) || (member.state === "suspect" && member.reason !== LATE_PEER);

/** Whether every bucket stays readable and writable even if the unresponsive members turn out to be down. */
export function servesAll(statuses: readonly ClusterStatus[]): boolean {
  // A node that has left has a stale view.
  const members = statuses.filter(({ state }) => state !== "left");
  if (members.some(({ salvageLoss }) => salvageLoss !== undefined)) return false;
  // These can fail requests however many replicas are up.
  const mayFail = ({ credentials, quarantinedRecords = 0 }: ClusterStatus): boolean =>
    quarantinedRecords > 0 || (credentials?.certificate?.expiresInMs ?? Infinity) <= 0;
  if (members.some(mayFail)) return false;
  if (!members.some(isCoordinating)) return false;
  const newest = newestOf(members);
  const effects = newest === undefined ? [] : effectsOf(newest, absentOf(members, mayBeDown));
  return (
    effects.length > 0 &&
    effects.every(({ unreadable, unwritable }) => unreadable + unwritable === 0)
  );
}

function isCoordinating(status: ClusterStatus): boolean {
  return takesRequests(status) && status.cutOff === null;
}

/** An isolated node does, although it is not ready: it serves the buckets for which its own replica is enough. */
export function takesRequests({ clockProblem, state }: ClusterStatus): boolean {
  return state !== "starting" && state !== "draining" && state !== "left" && clockProblem === null;
}

/** In a network partition, members disagree on who is down. The view of the node that reaches the most members is used. */
export function absentOf(statuses: readonly ClusterStatus[], isAbsent = isDown): Absent {
  const named = (holds: (status: ClusterStatus) => boolean) =>
    new Set(statuses.filter(holds).map(({ node }) => node));
  const unreached = statuses.map(
    ({ members }) => new Set(members.filter(isAbsent).map(({ id }) => id)),
  );
  const [down = new Set<string>()] = unreached.toSorted((a, b) => a.size - b.size);
  return {
    down,
    unread: named(({ resync }) => resync !== null),
    full: named(isDiskFull),
  };
}

/**
 * Counts, for each bucket, the partitions that have too few available replicas. A write needs W replicas that store
 * it, and before that a query quorum that reports the key's state (docs/contribute/architecture.md). Without a majority of the
 * members, quorums that depend on the cluster configuration fail, because the majority may have replaced it.
 *
 * @returns an empty list if this kv would place keys differently from the nodes.
 */
export function effectsOf(status: ClusterStatus, absent: Absent): readonly BucketEffect[] {
  const layout = layoutOf(status);
  if (layout === undefined) return [];
  const situation = { layout, absent };
  /** Even thousands of buckets have only a few combinations of mode and quorum sizes. */
  const cache = new Map<string, Counts>();
  return status.buckets.map((bucket) => {
    const { mode, n, name, next } = bucket;
    const { r, w } = quorumsInUse(bucket);
    const cacheKey = JSON.stringify([mode, n, r, w, next]);
    const counts = cache.get(cacheKey) ?? countsOf({ mode, n, r, w, next }, situation);
    cache.set(cacheKey, counts);
    return { bucket: name, n, r, w, partitions: layout.partitionCount, ...counts };
  });
}

type Sizes = Pick<BucketStatus, "mode" | "n" | "next" | "r" | "w" | "transition">;

interface Situation {
  readonly layout: Layout;
  readonly absent: Absent;
}

function countsOf(bucket: Sizes, situation: Situation): Counts {
  const availabilities = availabilityOf(bucket, situation);
  const count = (holds: (availability: PartitionAvailability) => boolean): number =>
    availabilities.filter(holds).length;
  return {
    unreadable: count(({ isReadable }) => !isReadable),
    unwritable: count(({ isWritable }) => !isWritable),
    lost: count(({ isLost }) => isLost),
  };
}

export interface PartitionAvailability {
  readonly isReadable: boolean;
  readonly isWritable: boolean;
  /** It cannot be read with a smaller r either. */
  readonly isLost: boolean;
}

/** One for each partition of the bucket. */
export function availabilityOf(
  { mode, n, next, r, w, transition }: Sizes,
  { absent, layout }: Situation,
): readonly PartitionAvailability[] {
  const conditions = { mode, absent, hasMajority: !isInMinority(layout, absent) };
  const properties: Bucket = { ...newBucket({}, n), n, r, w, next, transition };
  return Array.from({ length: layout.partitionCount }, (_, partition) => {
    const replicas = layout.replicaSet(partition, properties);
    const readersLeast = hasProperty(mode, "r") ? 1 : replicas.r;
    return {
      isReadable: readObstacle(replicas, replicas.r, conditions) === undefined,
      isWritable: writeObstacle(replicas, replicas.w, conditions) === undefined,
      isLost: readObstacle(replicas, readersLeast, conditions) !== undefined,
    };
  });
}

/** Whether too few members are up to confirm the newest cluster configuration. A cluster of two needs no confirmation. */
export function isInMinority({ fullMembers }: Layout, { down }: Absent): boolean {
  const up = fullMembers.filter(({ id }) => !down.has(id));
  return fullMembers.length > 2 && up.length < majority(fullMembers.length);
}
