import type { ClientModules } from "../options.ts";
import { ContentionBackoff } from "./contention-backoff.ts";
import type { KeyQueue, KeyRequest } from "../sending/key-queue.ts";

/** Maximum number of idle keys whose contention backoff is remembered. */
const IDLE_MAX = 1_000;

/** Serialises one client's updates of each key, because concurrent ones would only conflict with each other. */
export class KeyUpdates {
  readonly #queue: KeyQueue;
  readonly #random: () => number;
  /** Of the keys without a running update, the least recently used first. */
  readonly #backoffs = new Map<string, ContentionBackoff>();

  constructor(queue: KeyQueue, { random }: Pick<ClientModules, "random">) {
    this.#queue = queue;
    this.#random = random;
  }

  /** Runs an update after the key's earlier ones. See {@link KeyQueue.run}. */
  run<T>(
    id: string,
    limits: Omit<KeyRequest, "access">,
    update: (backoff: ContentionBackoff) => Promise<T>,
  ): Promise<T> {
    return this.#queue.run(id, { ...limits, access: "write" }, async () => {
      const backoff = this.#backoffs.get(id) ?? new ContentionBackoff(this.#random);
      this.#backoffs.delete(id);
      try {
        return await update(backoff);
      } finally {
        if (!backoff.isFree) this.#remember(id, backoff);
      }
    });
  }

  #remember(id: string, backoff: ContentionBackoff): void {
    this.#backoffs.set(id, backoff);
    const [oldest] = this.#backoffs.keys();
    if (oldest !== undefined && this.#backoffs.size > IDLE_MAX) this.#backoffs.delete(oldest);
  }
}
