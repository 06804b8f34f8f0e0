import type { ClusterConfig } from "../../core/layout/cluster-config.ts";

/** Holds the cluster configuration that this node uses. It is created first, because almost every part reads it. */
export class CurrentConfig {
  #clusterConfig: ClusterConfig;

  constructor(first: ClusterConfig) {
    this.#clusterConfig = first;
  }

  readonly get = (): ClusterConfig => this.#clusterConfig;

  /** Call this only with a configuration that is on this node's disk. */
  set(clusterConfig: ClusterConfig): void {
    this.#clusterConfig = clusterConfig;
  }
}
