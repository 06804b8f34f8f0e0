import type { Adapting, DeletePrefixOptions } from "./prefix/delete-prefix.ts";

/** Names an internal static method of `KvClient`. It is registered, because each adapter is bundled separately. */
export const ADAPTER_HOST: unique symbol = Symbol.for("quorate.adapterHost");

export type Access = "read" | "write";

/** What an adapter needs from its client beyond the public methods. */
export interface AdapterHost {
  /** Whether the client itself keeps the order of its calls on each key. */
  readonly isOrdered: boolean;
  /** Runs `task` after the earlier tasks on the key, within the client's `timeoutMs` and `waitingMax`. */
  runInOrder<T>(key: string, access: Access, task: () => Promise<T>): Promise<T>;
  /** Like the client's `deletePrefix`, but only of the adapter's keys, and in their order. */
  deletePrefix(prefix: string, options: DeletePrefixOptions, adapter: Adapting): Promise<unknown>;
  /** The client's `close()` waits for the operations that are in this set when it is called. */
  readonly operations: Set<Promise<unknown>>;
}
