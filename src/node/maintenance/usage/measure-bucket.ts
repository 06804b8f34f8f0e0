import { jsonOf } from "../../../core/encoding/json-fields.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketSize,
  reportedSizes,
  type BucketSize,
  type PartitionSizes,
  type QuotaPart,
} from "../../../core/usage/quota.ts";
import { sleep, type Clock } from "../../../ports/clock.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { requestPeer } from "../../cluster/request-peer.ts";
import type { QuotaCounter } from "./quota-counter.ts";

const RESPONSE_MS_MAX = 1_000;
/** How often to check whether the responses so far cover every partition, so that slow members can be skipped. */
const STRAGGLER_MS = 25;

export interface MeasureModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Pick<Membership, "isAtLeast" | "transport">;
  /** undefined on a coordinator-only node. */
  readonly quotaCounter: Pick<QuotaCounter, "sizesOf"> | undefined;
}

/**
 * Estimates the size of a bucket with a quota, from the members' sums per partition (`QuotaCounter`). It returns when
 * all members that are up have responded, or earlier if every partition has been reported by some replica. Partitions
 * that no member has reported are extrapolated from the others.
 *
 * @param part `all` measures every value. `leases` measures only the keys of locks and the like, which have a small
 *   allowance in a full bucket.
 */
export async function measureBucket(
  bucket: BucketName,
  part: QuotaPart,
  modules: MeasureModules,
): Promise<BucketSize> {
  const { clock, clusterConfig, membership, quotaCounter, self } = modules;
  const reports = [quotaCounter?.sizesOf(bucket, part) ?? []];
  // `late` is a level of the failure detector: it includes peers that respond, but slowly.
  const peers = clusterConfig()
    .layout.others(self)
    .filter((peer) => membership.isAtLeast(peer, "late"));
  const all = Promise.all(
    peers.map(async (peer) => {
      const sizes = await requestSizes(peer, bucket, modules);
      reports.push(part === "all" ? sizes : sizes.slice(PARTITION_COUNT));
    }),
  );
  for (;;) {
    // `all` resolves to an array, and `sleep` to undefined. The loop ends because every request has a deadline.
    const hasAll = (await Promise.race([all, sleep(clock, STRAGGLER_MS)])) !== undefined;
    const sizes = reportedSizes(reports);
    const isComplete = sizes.length === PARTITION_COUNT;
    if (hasAll || isComplete) return { bytes: bucketSize(sizes), isComplete };
  }
}

/**
 * A peer's sizes for both parts, in one array: `PARTITION_COUNT` entries for `all`, and then as many for `leases`.
 * Empty if the request fails.
 */
async function requestSizes(
  peer: NodeId,
  bucket: BucketName,
  { clock, clusterConfig, membership: { transport } }: MeasureModules,
): Promise<PartitionSizes> {
  const response = await requestPeer(
    { peer, request: { kind: "sizes", bucket }, deadline: clock.now() + RESPONSE_MS_MAX },
    { clock, clusterConfig, transport },
  );
  if (response.kind !== "ok") return [];
  const sizes = jsonOf(response.value);
  if (!Array.isArray(sizes)) return [];
  return sizes.map((bytes: unknown) => (typeof bytes === "number" ? bytes : null));
}
