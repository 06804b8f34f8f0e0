import { KvError, type Outcome } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Instant } from "../../ports/clock.ts";
import type { AdmissionModules } from "./admission.ts";

interface Ended {
  /** The version of the cluster configuration with which the operation started. */
  readonly version: number;
  readonly outcome: Outcome;
  readonly until: Instant;
}

/**
 * Checks at the end of an operation that this node still has its configuration lease. If it does not, the machine may
 * have been suspended mid-operation, and the operation may have used an outdated configuration.
 *
 * @returns undefined if the lease is valid
 * @throws KvError `starting-or-draining` if the lease is not renewed, or the configuration has advanced by more than
 * one version
 */
export function checkLease(
  { version, outcome, until }: Ended,
  {
    clusterConfig,
    awaitLease,
  }: Pick<AdmissionModules, "awaitLease"> & { readonly clusterConfig: () => ClusterConfig },
): Promise<void> | undefined {
  return awaitLease(outcome, until)?.then(() => {
    if (clusterConfig().version <= version + 1) return;
    const detail =
      "this node was paused during the request while the cluster configuration changed; retry";
    throw new KvError("starting-or-draining", detail, { reason: "paused", outcome });
  });
}
