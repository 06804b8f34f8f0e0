import type { ClusterConfig } from "../../core/layout/cluster-config.ts";

/** Holds the cluster configuration that this node uses. It is created first, because almost every part reads it. */
export class CurrentConfig {
  #document: ClusterConfig;

  constructor(first: ClusterConfig) {
    this.#document = first;
  }

  readonly get = (): ClusterConfig => this.#document;

  /** Call this only with a configuration that is on this node's disk. */
  set(document: ClusterConfig): void {
    this.#document = document;
  }
}
