import type { KvClient } from "../../client/client.ts";
import { NodeClock } from "../rows/node-clock.ts";

/** Nodes report the time in whole seconds, and their clocks can differ by half a second. */
const MARGIN_MS = 2_000;

/** Provides times that are safely before or after now by the clocks of all nodes. */
export class NodeTime {
  readonly #client: Pick<KvClient, "admin">;
  readonly #endpoints: readonly string[];
  readonly #signal: AbortSignal;

  constructor(
    client: Pick<KvClient, "admin">,
    { endpoints, signal }: { endpoints: readonly string[]; signal: AbortSignal },
  ) {
    this.#client = client;
    this.#endpoints = endpoints;
    this.#signal = signal;
  }

  async before(): Promise<number> {
    return (await this.#now()) - MARGIN_MS;
  }

  async after(): Promise<number> {
    return (await this.#now()) + MARGIN_MS;
  }

  async #now(): Promise<number> {
    for (const endpoint of this.#endpoints) {
      const options = { timeoutMs: 1_000, signal: this.#signal };
      const response = await this.#client.admin.ready(endpoint, options).catch(() => undefined);
      this.#signal.throwIfAborted();
      if (response?.date !== undefined) return new NodeClock(response.date).now();
    }
    return Date.now();
  }
}
