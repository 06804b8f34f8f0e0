import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";

/**
 * Why a transfer does not go on without a member:
 *
 * - `unreachable`: it does not answer.
 * - `outdated`: it does not go by the present cluster document yet.
 * - `resynchronising`: its directory lacks data, which is being copied from other replicas.
 * - `dropping`: it still holds keys that moved away from it earlier.
 * - `copying`: keys move to it, and it has not copied all of them yet.
 */
export type Blocker = "unreachable" | "outdated" | "resynchronising" | "dropping" | "copying";

export interface AwaitedMember {
  readonly node: NodeId;
  readonly why: Blocker;
}

/** What a member says of itself. */
export interface MemberReport {
  readonly documentVersion: number;
  readonly resynchronising: boolean;
  readonly transferring: boolean;
}

/**
 * The members that have a part in the transfer which is under way: those that join, and those that gain partitions. Before
 * any partition moves they have to be there and to have dropped what they still hold of earlier times, which would bring
 * back what has been deleted since. Then they have to copy. All others have nothing to do, and may be away.
 */
export function participants({
  buckets,
  layout,
  voters,
}: Pick<ClusterConfig, "buckets" | "layout" | "voters">): readonly NodeId[] {
  const members = layout.members.map(({ id }) => id);
  // Before a majority decides, every member has to store each stage.
  if (voters === undefined) return members;
  const alike = [...new Set(buckets.values())];
  const gaining = new Set(
    Array.from({ length: layout.partitionCount }, (_, partition) =>
      alike.flatMap((bucket) => layout.gaining(partition, bucket)),
    ).flat(),
  );
  return members.filter((member) => gaining.has(member) || !layout.isFullMember(member));
}

/** @param report undefined: the member does not answer. @returns undefined if it has done its part of the stage */
export function blockerOf(
  { layout, version }: Pick<ClusterConfig, "layout" | "version">,
  report: MemberReport | undefined,
): Blocker | undefined {
  if (report === undefined) return "unreachable";
  if (report.documentVersion !== version) return "outdated";
  if (report.resynchronising) return "resynchronising";
  if (!report.transferring) return undefined;
  return layout.transfer?.stage === "moving" ? "copying" : "dropping";
}
