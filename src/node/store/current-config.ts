import type { ClusterConfig } from "../../core/layout/cluster-config.ts";

/** The cluster document that this node goes by. It is made first, because almost every part of a node asks for it. */
export class CurrentConfig {
  #document: ClusterConfig;

  constructor(first: ClusterConfig) {
    this.#document = first;
  }

  readonly get = (): ClusterConfig => this.#document;

  /** Only for what is on this node's disk. */
  set(document: ClusterConfig): void {
    this.#document = document;
  }
}
