import type { BucketEffect } from "./report.ts";
import type { ClusterStatus } from "../client/calls/cluster-status.ts";
import { hasProperty, newBucket } from "../core/buckets/bucket-properties.ts";
import { majority } from "../core/buckets/bucket.ts";
import { dependsOnConfig } from "../core/layout/replica-set.ts";
import type { Bucket } from "../core/layout/replica-set.ts";
import type { Layout } from "../core/layout/layout.ts";
import { LATE_PEER } from "../core/membership/failure-detector.ts";
import { queryQuorumMin } from "../core/buckets/query-quorum-size.ts";
import { supportsPlans } from "./plan-support.ts";
import { layoutOf } from "./placement.ts";
import { newestOf } from "./progress.ts";

type BucketStatus = ClusterStatus["buckets"][number];

type Counts = Pick<BucketEffect, "unreadable" | "unwritable" | "lost">;

/** Members that do not do all of their work, grouped by what they do not do. */
export interface Absent {
  /** They are not reached by the node that, of those that were asked, reaches most members. */
  readonly down: ReadonlySet<string>;
  /** They answer no reads, in some partitions at least. */
  readonly unread: ReadonlySet<string>;
  /** They take no writes. */
  readonly full: ReadonlySet<string>;
}

type MemberStatus = ClusterStatus["members"][number];

const isDown = ({ state }: MemberStatus): boolean => state === "unreachable";
/** A member that answers late still serves. */
const mayBeDown = (member: MemberStatus): boolean =>
  isDown(member) || (member.state === "suspect" && member.reason !== LATE_PEER);

/** Whether clients can read and write every bucket, even if the members that are silent now are down. */
export function servesAll(statuses: readonly ClusterStatus[]): boolean {
  // A node that has left answers for nobody.
  const members = statuses.filter(({ state }) => state !== "left");
  const newest = newestOf(members);
  const effects = newest === undefined ? [] : effectsOf(newest, absentOf(members, mayBeDown));
  return (
    effects.length > 0 &&
    effects.every(({ unreadable, unwritable }) => unreadable + unwritable === 0)
  );
}

/** While a network is cut, members differ on who is down. Then the one that reaches most members counts. */
export function absentOf(statuses: readonly ClusterStatus[], isAbsent = isDown): Absent {
  const named = (holds: (status: ClusterStatus) => boolean) =>
    new Set(statuses.filter(holds).map(({ node }) => node));
  const unreached = statuses.map(
    ({ members }) => new Set(members.filter(isAbsent).map(({ id }) => id)),
  );
  const [down = new Set<string>()] = unreached.toSorted((a, b) => a.size - b.size);
  return {
    down,
    unread: named(({ resync }) => typeof resync === "object" && resync !== null),
    full: named(({ state }) => state === "read-only"),
  };
}

/**
 * Counts for each bucket the partitions that are left with too few replicas. A write needs more than W
 * replicas that store it: before that, others have to tell what the key has seen (docs/ARCHITECTURE.md). Without a
 * majority of the members no quorum counts, because others might have replaced the cluster document.
 *
 * @returns an empty list if this kv would place keys differently from the nodes.
 */
export function effectsOf(status: ClusterStatus, absent: Absent): readonly BucketEffect[] {
  const layout = layoutOf(status);
  if (layout === undefined) return [];
  const situation = { status, layout, absent };
  /** Thousands of buckets have a few sizes between them. */
  const known = new Map<string, Counts>();
  return status.buckets.map(({ mode, n, name, next, r, w }) => {
    const alike = JSON.stringify([mode, n, r, w, next]);
    const counts = known.get(alike) ?? countsOf({ mode, n, r, w, next }, situation);
    known.set(alike, counts);
    return { bucket: name, n, r, w, partitions: layout.partitionCount, ...counts };
  });
}

type Sizes = Pick<BucketStatus, "mode" | "n" | "next" | "r" | "w">;

interface Situation {
  readonly status: ClusterStatus;
  /** Who holds what by the status. */
  readonly layout: Layout;
  readonly absent: Absent;
}

function countsOf(bucket: Sizes, situation: Situation): Counts {
  const standings = standingsOf(bucket, situation);
  const count = (holds: (standing: Standing) => boolean): number => standings.filter(holds).length;
  return {
    unreadable: count(({ isReadable }) => !isReadable),
    unwritable: count(({ isWritable }) => !isWritable),
    lost: count(({ isLost }) => isLost),
  };
}

/** What clients can do with the keys of one partition. */
export interface Standing {
  readonly isReadable: boolean;
  readonly isWritable: boolean;
  /** It cannot be read with a smaller r either. */
  readonly isLost: boolean;
}

/** One for each partition of the bucket. */
export function standingsOf(
  { mode, n, next, r, w }: Sizes,
  { absent, layout, status }: Situation,
): readonly Standing[] {
  const { down, full, unread } = absent;
  const isDecided = !isOutvoted(status, layout, absent);
  const properties: Bucket = { ...newBucket({}, n), n, r, w, next };
  return Array.from({ length: layout.partitionCount }, (_, partition) => {
    // While a partition moves it has more than N replicas, and each quorum is larger by the same number.
    const { extra, list, ...least } = layout.replicaSet(partition, properties);
    const readersLeast = hasProperty(mode, "r") ? 1 : least.r;
    const up = list.filter((id) => !down.has(id));
    const reading = up.filter((id) => !unread.has(id)).length - extra;
    const writing = up.filter((id) => !full.has(id)).length - extra;
    const mayAsk = (size: number): boolean => isDecided || !dependsOnConfig(size, least);
    const isReadBy = (size: number): boolean => reading >= size && mayAsk(size);
    return {
      isReadable: isReadBy(least.r),
      isWritable: writing >= least.w && reading >= queryQuorumMin(least) && mayAsk(least.w),
      isLost: !isReadBy(readersLeast),
    };
  });
}

/** Whether too few members are left to tell which cluster document is the newest. Two members act without each other. */
function isOutvoted(status: ClusterStatus, { fullMembers }: Layout, { down }: Absent): boolean {
  const up = fullMembers.filter(({ id }) => !down.has(id));
  return (
    supportsPlans(status) && fullMembers.length > 2 && up.length < majority(fullMembers.length)
  );
}
