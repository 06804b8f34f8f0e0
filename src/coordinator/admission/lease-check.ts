import { KvError } from "../../core/errors.ts";
import type { Outcome } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Instant } from "../../ports/clock.ts";
import type { AdmissionModules } from "./admission.ts";

interface Ended {
  /** Of the cluster document by which the operation was begun. */
  readonly version: number;
  readonly outcome: Outcome;
  readonly until: Instant;
}

/**
 * Whether this node still has the right to act. Otherwise its machine may have been suspended amidst the operation, which
 * then went on by a document of long ago.
 *
 * @returns undefined if it has
 * @throws KvError `starting-or-draining` if the cluster was changed meanwhile
 */
export function checkLease(
  { version, outcome, until }: Ended,
  {
    document,
    rightToAct,
  }: Pick<AdmissionModules, "rightToAct"> & { readonly document: () => ClusterConfig },
): Promise<void> | undefined {
  return rightToAct(outcome, until)?.then(() => {
    if (document().version <= version + 1) return;
    const detail =
      "this node was paused during the request while the cluster configuration changed; retry";
    throw new KvError("starting-or-draining", detail, { reason: "paused", outcome });
  });
}
