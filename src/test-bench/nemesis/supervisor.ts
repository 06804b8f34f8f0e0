import { setTimeout as sleep } from "node:timers/promises";
import type { LocalNode } from "./local-node.ts";

/** A restart delay as in systemd and Compose, so that a node that cannot start does not spin. */
const RESTART_PAUSE_MS = 200;
/** Like systemd's StartLimitBurst: a node that exits this often is not going to recover. */
const RESTARTS_MAX = 20;

/**
 * Restarts a node whenever it fails, like systemd (`Restart=on-failure`) and Compose. Exit code 0
 * means a requested shutdown.
 */
export class Supervisor implements AsyncDisposable {
  readonly #node: LocalNode;
  readonly #stopped = new AbortController();
  readonly #watching: Promise<void>;

  /** The node must already be running. */
  constructor(node: LocalNode) {
    this.#node = node;
    this.#watching = this.#watch();
  }

  /** Leaves the node as it is. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped.abort();
    await this.#watching;
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stopped;
    const stopped = new Promise<"stopped">((resolve) =>
      signal.addEventListener("abort", () => resolve("stopped"), { once: true }),
    );
    for (let restarts = 0; restarts < RESTARTS_MAX; restarts += 1) {
      const ending = await Promise.race([this.#node.ended(), stopped]);
      if (ending === "stopped" || ending.code === 0) return;
      await sleep(RESTART_PAUSE_MS, undefined, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      this.#node.start();
    }
  }
}
