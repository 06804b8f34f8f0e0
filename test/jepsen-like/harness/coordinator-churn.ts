import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";

const UPTIME_MS = 3_000;

/** Coordinator-only nodes that are killed or stopped one at a time, and restarted. */
export class CoordinatorChurn {
  readonly nodes: readonly ClusterNode[];
  readonly #over = new AbortController();
  readonly #working: Promise<void>;

  private constructor(nodes: readonly ClusterNode[]) {
    this.nodes = nodes;
    this.#working = this.#work();
  }

  static async start(nodes: readonly ClusterNode[]): Promise<CoordinatorChurn> {
    for (const node of nodes) node.start();
    await Promise.all(nodes.map((node) => node.waitReady()));
    return new CoordinatorChurn(nodes);
  }

  /** Stops the restarts. Resolves when all nodes are ready. */
  async settle(): Promise<void> {
    await this.#rest();
    await Promise.all(this.nodes.map((node) => node.waitReady()));
  }

  async stop(): Promise<void> {
    await this.#rest();
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  async #rest(): Promise<void> {
    this.#over.abort();
    await this.#working;
  }

  async #work(): Promise<void> {
    const { signal } = this.#over;
    for (let turn = 0; this.nodes.length > 0 && !signal.aborted; turn += 1) {
      await sleep(UPTIME_MS, undefined, { signal }).catch(() => undefined);
      const node = this.nodes[turn % this.nodes.length];
      if (node === undefined || signal.aborted) return;
      await (turn % 2 === 0 ? node.kill() : node.stop());
      node.start();
    }
  }
}
