import type { PlanStatus } from "../../client/client.ts";
import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import { newBucket } from "../../core/buckets/bucket-properties.ts";
import { parseBucketName } from "../../core/ids.ts";
import { changedMembers, type MemberChange } from "../../core/layout/member-change.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { layoutOf } from "../../health/placement.ts";

/** Partitions of which a member becomes a replica, in the buckets that keep N replicas. */
export interface Move {
  readonly n: number;
  readonly buckets: readonly string[];
  readonly to: string;
  readonly partitions: number;
}

/** What members would have to copy for a plan, as the nodes report it. */
export function movesIn({ plan }: PlanStatus): readonly Move[] {
  return (plan?.holdings ?? []).flatMap(({ buckets, members, nextN }) =>
    members
      .filter(({ toCopy }) => toCopy > 0)
      .map(({ id, toCopy }) => ({ n: nextN, buckets, to: id, partitions: toCopy })),
  );
}

/**
 * What members would have to copy if the change were made. Pure, because placement is a function of the members.
 * @throws KvError that says why the nodes would reject the change
 */
export function movesOf(status: ClusterStatus, change: MemberChange): readonly Move[] {
  const layout = layoutOf(status);
  if (layout === undefined) {
    const why = `this kv places keys differently from the nodes, which run version ${status.version}`;
    throw new CliError(EXIT.internal, why, "Use the kv of that version.");
  }
  const { buckets, documentVersion: version } = status;
  const config = {
    version,
    layout,
    // Only N affects placement.
    buckets: new Map(
      buckets.map(({ name, n }) => [parseBucketName(name), newBucket({ n }, layout.replicasMax)]),
    ),
    removed: new Set<never>(),
  };
  const changed = changedMembers(config, change);
  if (changed === config || changed.layout.transfer === undefined) return [];
  const { members, partitionCount } = changed.layout;
  const sizes = [...new Set(buckets.map(({ n }) => n))].toSorted((a, b) => a - b);
  return sizes.flatMap((n) => {
    const gaining = Array.from({ length: partitionCount }, (_, partition) =>
      changed.layout.gaining(partition, { n }),
    ).flat();
    const names = buckets.filter((bucket) => bucket.n === n).map(({ name }) => name);
    return members
      .map(({ id }) => ({
        n,
        buckets: names,
        to: id,
        partitions: gaining.filter((node) => node === id).length,
      }))
      .filter(({ partitions }) => partitions > 0);
  });
}
