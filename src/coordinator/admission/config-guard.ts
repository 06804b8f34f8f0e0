import { KvError, type Outcome } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import type { OperationLabel } from "../../core/key-operations.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { RunningOperations } from "./running-operations.ts";

// The guard against a stale cluster configuration.
//
// Invariant: an operation whose quorums must overlap others succeeds only if it took its replicas from a confirmed
// configuration, and no rebalance has gone ahead without it. That takes four steps, in this order:
//
// 1. Catch up with any newer configuration that this node has heard of.
// 2. Await the configuration lease, which rules out one that it has not heard of (`config-lease.ts`).
// 3. Register, so that a rebalance waits (`RunningOperations`). Replicas picked before an await must be picked again.
// 4. After the work, recheck the lease (`checkLease`), and that no rebalance has overtaken the operation.
//
// `Admission.run` takes all four for a client's operation, and `runGuarded` for a mirror's.

export interface ConfigWaits {
  /**
   * Waits for a newer cluster configuration that this node knows of but has not received yet. If the bucket is mirrored
   * to another cluster, it may also wait for a check that the other cluster has not taken over (`SourceCheck`).
   *
   * @returns undefined if there is nothing to wait for
   * @throws KvError `starting-or-draining` with this outcome when it has not arrived by `until`
   */
  readonly caughtUp: (
    outcome: Outcome,
    until: Instant,
    request?: AdmissionRequest,
  ) => Promise<void> | undefined;
  /**
   * Waits for the configuration lease.
   *
   * @returns undefined if the lease is valid
   * @throws KvError `starting-or-draining` with this outcome if the lease is not renewed by `until`
   */
  readonly awaitLease: (outcome: Outcome, until: Instant) => Promise<void> | undefined;
}

/** Identifies a request before its bucket has been looked up. */
export interface AdmissionRequest {
  readonly op: OperationLabel | "transaction" | "explain" | "list" | "changes";
  readonly bucket: BucketName;
}

export interface LeaseModules extends Pick<ConfigWaits, "awaitLease"> {
  readonly clusterConfig: () => ClusterConfig;
  /** The configuration version with which this node regained its lease after its last suspend, or 0. */
  readonly resumedAtVersion: () => number;
}

export interface GuardModules extends ConfigWaits, LeaseModules {
  readonly clock: Clock;
  readonly running: RunningOperations;
}

interface Guarded {
  /** What the guard's errors report. */
  readonly outcome: Outcome;
  readonly until: Instant;
}

/** All four steps. With `workMs`, the work and the recheck have a timeout of their own instead of `until`. */
export async function runGuarded<T>(
  guarded: Guarded & { readonly workMs?: number },
  modules: GuardModules,
  work: (config: ClusterConfig) => Promise<T>,
): Promise<T> {
  const { outcome, workMs } = guarded;
  const { clock, clusterConfig, running } = modules;
  await confirmConfig(guarded, modules);
  const until = workMs === undefined ? guarded.until : clock.now() + workMs;
  const cohort = running.begin();
  try {
    const result = await work(clusterConfig());
    const leaseWait = checkLease({ version: cohort.version, outcome, until }, modules);
    if (leaseWait !== undefined) await leaseWait;
    running.checkNotOvertaken(cohort, outcome);
    return result;
  } finally {
    running.end(cohort);
  }
}

/**
 * Steps 1 and 2 for an operation whose need for the lease depends on its quorum (`dependsOnConfig`). The configuration
 * may change during a wait, so the caller then starts again. That leaves no `await` between the route and step 3:
 *
 *     while ((route = routeOrWait(guarded, modules, pick)) instanceof Promise) await route;
 */
export function routeOrWait<R extends { readonly needsLease: boolean }>(
  { outcome, until, requests }: Guarded & { readonly requests?: readonly AdmissionRequest[] },
  { awaitLease, caughtUp, clusterConfig }: ConfigWaits & Pick<LeaseModules, "clusterConfig">,
  pick: (config: ClusterConfig) => R,
): R | Promise<void> {
  for (const request of requests ?? [undefined]) {
    const configWait = caughtUp(outcome, until, request);
    if (configWait !== undefined) return configWait;
  }
  const route = pick(clusterConfig());
  return (route.needsLease ? awaitLease(outcome, until) : undefined) ?? route;
}

/** Steps 1 and 2 for an operation that always needs the lease. */
export async function confirmConfig(
  { outcome, until }: Guarded,
  waits: ConfigWaits,
): Promise<void> {
  await waits.caughtUp(outcome, until);
  const leaseWait = waits.awaitLease(outcome, until);
  if (leaseWait !== undefined) await leaseWait;
}

/**
 * Checks at the end of an operation that this node still has its configuration lease, because the machine may have been
 * suspended in between.
 *
 * For example, n1 picks the replicas of a write and is suspended. Its lease expires, and the other members change the
 * configuration twice without it, which moves the key. When n1 resumes, a quorum of the old replicas need not overlap
 * the quorums of later reads. So an operation that has lost the lease waits for a new one, and fails if the
 * configuration has advanced by more than one version. Nodes with a lease may differ by one version anyway.
 *
 * After a suspend, one version is enough, even if a heartbeat has already renewed the lease. A rebalance waits until a
 * silent node's operations have timed out, but a suspend stops a member's timeouts.
 *
 * @param version of the configuration with which the operation started
 * @returns undefined if the check passes at once
 * @throws KvError `starting-or-draining`
 */
export function checkLease(
  { version, outcome, until }: Guarded & { readonly version: number },
  { awaitLease, clusterConfig, resumedAtVersion }: LeaseModules,
): Promise<void> | undefined {
  const renewal = awaitLease(outcome, until);
  if (renewal === undefined && resumedAtVersion() <= version) return undefined;
  return Promise.resolve(renewal).then(() => {
    if (resumedAtVersion() <= version && clusterConfig().version <= version + 1) return;
    const detail =
      "this node was paused during the request while the cluster configuration changed; retry";
    throw new KvError("starting-or-draining", detail, { reason: "paused", outcome });
  });
}
