import { checkNames, checkOptions, shown } from "../arguments.ts";
import type { DeleteOptions } from "../calls/call-options.ts";
import type { Value } from "../calls/content.ts";
import {
  addressOf,
  OPTION_NAMES,
  type Key,
  type Operation,
  type OperationOptions,
  type Operations,
} from "./operations.ts";
import type { TransactionResult } from "./requests.ts";

export type CommitOptions = Pick<DeleteOptions, "writeId" | "isRetry" | "timeoutMs" | "signal">;
type OptionsOf<Op extends keyof typeof OPTION_NAMES> = Pick<
  OperationOptions,
  (typeof OPTION_NAMES)[Op][number]
>;
type Commit = (all: readonly Operation[], options: CommitOptions) => Promise<TransactionResult>;

/** Collects checks and writes of up to 100 keys of `strong` buckets. Nothing is sent before {@link commit}. */
export class TransactionBuilder {
  readonly #operations: Operations;
  readonly #commit: Commit;

  constructor(operations: Operations, commit: Commit) {
    this.#operations = operations;
    this.#commit = commit;
  }

  /** Commits only if the key has this ETag or, with `null`, no value. */
  check(key: Key, etag: string | null, options: OptionsOf<"check"> = {}): this {
    checkNames(options, OPTION_NAMES.check);
    checkOptions(options);
    if (etag !== null && typeof etag !== "string")
      throw new TypeError(`check takes an ETag, or null for an absent key, not ${shown(etag)}`);
    this.#operations.check(addressOf(key, options.bucket), etag);
    return this;
  }

  /** The value is copied at this call. */
  put(key: Key, value: Value, options: OptionsOf<"put"> = {}): this {
    this.#operations.write("put", key, options, value);
    return this;
  }

  delete(key: Key, options: OptionsOf<"delete"> = {}): this {
    this.#operations.write("delete", key, options);
    return this;
  }

  /** If the result would cross `min` or `max`, the transaction fails with `counter-limit`. */
  increment(key: Key, options: OptionsOf<"increment"> = {}): this {
    this.#operations.write("increment", key, options);
    return this;
  }

  /**
   * Applies all writes if all checks hold, and otherwise none.
   * @throws KvError `condition-unmet`, `counter-limit`, `counter-overflow` or `not-a-counter`, with the operation's
   * `index`, `bucket` and `key` in `data`; otherwise as `put` does
   */
  commit(options: CommitOptions = {}): Promise<TransactionResult> {
    return this.#commit(this.#operations.all, options);
  }
}
