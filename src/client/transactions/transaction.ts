import type { Value } from "../calls/content.ts";
import type { Absent, Found } from "../responses/reading.ts";
import { scopedOptions, TransactionWrites, type OptionsOf } from "./builder.ts";
import { addressOf, type Key, type Operations } from "./operations.ts";
import type { ReadSet } from "./read-set.ts";
import { scopeOf, type Scope, type SetByBucket, type TypedBucket } from "./scope.ts";

/** What the function of `transact` reads and writes through. It takes no conditions, because its reads are checked. */
export class Transaction<
  V = Value,
  Read = Found | Absent,
  Omitted extends string = never,
> extends TransactionWrites<V, Omitted | "ifMatch" | "ifAbsent"> {
  readonly #operations: Operations;
  readonly #scope: Scope<Read>;
  readonly #reads: ReadSet;

  constructor(operations: Operations, scope: Scope<Read>, reads: ReadSet) {
    super(operations, scope);
    this.#operations = operations;
    this.#scope = scope;
    this.#reads = reads;
  }

  /** The same transaction, whose methods now take the keys and typed values of this bucket. */
  in<T>(bucket: TypedBucket<T>): Transaction<T, T | undefined, SetByBucket> {
    return new Transaction(this.#operations, scopeOf(bucket), this.#reads);
  }

  /** Reads a key as this transaction's writes so far have left it. The commit checks that nobody else has changed it. */
  async get(key: Key, options: OptionsOf<"check", Omitted> = {} as never): Promise<Read> {
    this.#operations.checkOpen();
    const address = addressOf(key, scopedOptions("check", options, this.#scope).bucket);
    const entry = await this.#reads.get(address, this.#operations.read(address));
    return this.#scope.decode(address.key, entry);
  }
}
