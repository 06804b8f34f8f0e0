import { assert } from "../../core/assert.ts";
import type { Config } from "../../core/config/config.ts";
import { KvError, type Outcome } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Layout } from "../../core/layout/layout.ts";

/** The running operations that began under one version of the cluster configuration. */
export interface Cohort {
  readonly layout: Layout;
  readonly lastRemoval: number;
  readonly version: number;
  count: number;
}

/**
 * Counts this node's running operations by the layout from which they took their replicas. Heartbeats report the oldest
 * such layout, and a rebalance copies and deletes nothing while an operation of an earlier layout runs on any node
 * (docs/design/006-members.md).
 *
 * Otherwise an acknowledged write could be lost. A write picks the replicas n1, n2 and n3, and stalls. A rebalance
 * copies the partition from them to n4, n5 and n6. The write then reaches n1 and n2 and succeeds, but the new replicas
 * lack it, and the old ones delete the partition.
 *
 * Removals of buckets are counted in the same way, so that an operation on a removed bucket cannot write into a new
 * bucket of the same name (docs/design/002-buckets.md).
 */
export class RunningOperations {
  readonly #isMember: boolean;
  readonly #clusterConfig: () => ClusterConfig;
  /** Oldest first. */
  #cohorts: readonly Cohort[] = [];
  #newest: Cohort | undefined;

  constructor({ role }: Pick<Config, "role">, clusterConfig: () => ClusterConfig) {
    this.#isMember = role === "member";
    this.#clusterConfig = clusterConfig;
  }

  /** Call this before the operation picks its replicas, or in the same synchronous step. */
  begin(): Cohort {
    const { layout, removals, version } = this.#clusterConfig();
    const lastRemoval = removals?.last ?? 0;
    if (this.#newest?.layout !== layout || this.#newest.version !== version) {
      this.#newest = { layout, lastRemoval, version, count: 0 };
      this.#cohorts = [...this.#cohorts.filter(({ count }) => count > 0), this.#newest];
    }
    this.#newest.count += 1;
    return this.#newest;
  }

  end(cohort: Cohort): void {
    assert(cohort.count > 0, "an operation ends only once");
    cohort.count -= 1;
  }

  /** No operation that runs now, or begins later, uses a layout before this epoch. */
  get oldestEpoch(): number {
    const { layout } = this.#cohorts.find(({ count }) => count > 0) ?? this.#clusterConfig();
    return layout.epoch.number;
  }

  /** The same for the version of the configuration, which has each bucket's W. */
  get oldestVersion(): number {
    return (this.#cohorts.find(({ count }) => count > 0) ?? this.#clusterConfig()).version;
  }

  /**
   * Removals of buckets are numbered. Every operation that runs now, or begins later, knows of those up to this one.
   */
  get drainedRemovals(): number {
    for (const { count, lastRemoval } of this.#cohorts) if (count > 0) return lastRemoval;
    return this.#clusterConfig().removals?.last ?? 0;
  }

  /**
   * Call this before an operation succeeds. It concerns only coordinator-only nodes: a rebalance waits for their
   * operations through the members that know them. If one rebalance has removed all of those members, the next one has
   * not waited. So an operation that began while partitions were moving, say in epoch 5, may still succeed in epoch 6,
   * which ends that rebalance. It must fail from epoch 7, which begins another.
   *
   * @throws KvError `starting-or-draining` with this outcome
   */
  checkNotOvertaken({ layout }: Cohort, outcome: Outcome): void {
    if (this.#isMember || layout.transfer?.stage !== "moving") return;
    if (this.#clusterConfig().layout.epoch.number <= layout.epoch.number + 1) return;
    const detail = "one rebalance ended and another began during the request; retry";
    throw new KvError("starting-or-draining", detail, { reason: "config-stale", outcome });
  }
}
