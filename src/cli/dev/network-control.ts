import { setTimeout as sleep } from "node:timers/promises";
import { HEALED, type DevNetwork } from "../../core/membership/dev-network.ts";
import { APPLY_TIMEOUT_MS } from "./messages.ts";
import type { NodeProcess } from "./node-process.ts";
import type { SupervisedNode } from "./supervised-node.ts";

/**
 * Keeps the network of `kv dev`, and sends it to the nodes. They enforce it themselves (`node/io/peer/link-cuts.ts`),
 * so no proxy slows their traffic.
 */
export class NetworkControl {
  readonly #nodes: readonly SupervisedNode[];
  #network = HEALED;
  #version = 0;
  /** Ends the wait for each process that has not applied the current version. */
  readonly #awaited = new Map<NodeProcess, () => void>();

  constructor(nodes: readonly SupervisedNode[]) {
    this.#nodes = nodes;
  }

  get network(): DevNetwork {
    return this.#network;
  }

  /** One call at a time. Resolves when the running nodes have applied it. */
  async set(network: DevNetwork): Promise<void> {
    // Every node must have paused its repair before any link is restored.
    if (this.#network.repair && !network.repair)
      await this.#publish({ ...this.#network, repair: false });
    await this.#publish(network);
  }

  /** A new process gets the network before it has opened its database, and so before it accepts peers. */
  sendTo(process: NodeProcess): void {
    process.send({ kind: "network", network: this.#network, version: this.#version });
  }

  onApplied(process: NodeProcess, version: number): void {
    if (version === this.#version) this.#awaited.get(process)?.();
  }

  async #publish(network: DevNetwork): Promise<void> {
    this.#network = network;
    this.#version += 1;
    const applied = this.#nodes.map(async ({ process, state }) => {
      if (state !== "ended") this.sendTo(process);
      // A paused node applies it when it resumes.
      if (state !== "running") return;
      await new Promise<void>((resolve) => this.#awaited.set(process, resolve));
    });
    await Promise.race([Promise.all(applied), sleep(APPLY_TIMEOUT_MS, undefined, { ref: false })]);
    this.#awaited.clear();
  }
}
