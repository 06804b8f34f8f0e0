import type { ClusterStatus } from "../client/calls/cluster-status.ts";
import { FEATURES } from "../core/releases/features.ts";
import { isEarlier } from "../core/releases/release.ts";

/** Whether the cluster can change N, remove dead members, and combine several changes in one plan. */
export function supportsPlans({ upgrade }: ClusterStatus): boolean {
  const final = upgrade?.final ?? undefined;
  return final !== undefined && !isEarlier(final, FEATURES["majority-decides"].since);
}
