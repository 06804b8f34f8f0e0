import { KvError } from "../../core/errors.ts";
import { parseWriteId } from "../../core/ids.ts";
import { checkNames, checkOptions, isTextOrBytes, shown } from "../arguments.ts";
import type { CallOptions } from "../calls/call-options.ts";
import type { ClientLimits, ClientModules } from "../options.ts";
import type { Absent, Found } from "../responses/reading.ts";
import type { CallRunner } from "../sending/call-runner.ts";
import { TransactionBuilder, type CommitOptions } from "./builder.ts";
import { addressOf, Operations, type Key, type Operation } from "./operations.ts";
import { commit, readAtomically, type Limits, type TransactionResult } from "./requests.ts";

/** A key of the call's bucket, or of another one. */
export type KeyInBucket = Key | { readonly bucket?: string | undefined; readonly key: Key };

interface Modules extends ClientModules {
  readonly runner: CallRunner;
}

/** Performs the client's transactions and atomic reads. */
export class Transactions {
  readonly #limits: ClientLimits;
  readonly #modules: Modules;

  constructor(limits: ClientLimits, modules: Modules) {
    this.#limits = limits;
    this.#modules = modules;
  }

  builder(): TransactionBuilder {
    return new TransactionBuilder(new Operations(), (all, options) => this.#commit(all, options));
  }

  async read(
    keys: readonly KeyInBucket[],
    options: CallOptions,
  ): Promise<readonly (Found | Absent)[]> {
    const limits = this.#limitsOf(options, ["bucket"]);
    if (!Array.isArray(keys))
      throw new TypeError(`getAtomically takes a list of keys, not ${shown(keys)}`);
    const addresses = keys.map((one) =>
      isTextOrBytes(one) || typeof one !== "object" || one === null
        ? addressOf(one, options.bucket)
        : addressOf(one.key, one.bucket ?? options.bucket),
    );
    return readAtomically(addresses, limits, this.#modules.runner);
  }

  async #commit(all: readonly Operation[], options: CommitOptions): Promise<TransactionResult> {
    const { runner, mintWriteId } = this.#modules;
    const limits = this.#limitsOf(options, ["writeId", "isRetry"]);
    const writeId = parseWriteId(options.writeId ?? mintWriteId());
    try {
      return await commit(all, { ...limits, writeId, isRetry: options.isRetry }, runner);
    } catch (error) {
      throw error instanceof KvError ? withOperation(error, all) : error;
    }
  }

  #limitsOf(options: CallOptions, others: readonly string[]): Limits {
    checkNames(options, ["timeoutMs", "signal", ...others]);
    checkOptions(options);
    return { timeoutMs: options.timeoutMs ?? this.#limits.timeoutMs, signal: options.signal };
  }
}

/** A node numbers the merged operations, and the caller its own. */
function withOperation(error: KvError, all: readonly Operation[]): KvError {
  const operation = all[error.data.index ?? -1];
  if (operation === undefined) return error;
  const { bucket, key, check, write } = operation;
  const { index = 0 } = (error.code === "condition-unmet" ? check : write) ?? check ?? {};
  return new KvError(error.code, error.message, { ...error.data, index, bucket, key });
}
