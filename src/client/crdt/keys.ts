import { KvError } from "../../core/errors.ts";
import { parseBucketName, parseWriteId } from "../../core/ids.ts";
import { checkOptions, checkWord, copyOfKey, shown, spreadable } from "../arguments.ts";
import type { GetOptions, UpdateOptions } from "../calls/call-options.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { targetOf } from "../calls/target.ts";
import type { Failures } from "../failures.ts";
import type { ReadResult } from "../responses/reading.ts";
import { performChange, type ChangeModules } from "./change.ts";
import type { Edit } from "./edit.ts";
import { checkMode, contentOf, valuesOf, type StoredValue, type StoredValues } from "./read.ts";
import type { CrdtType } from "./state.ts";
import { FormError } from "./stored-form.ts";

type Key = string | Uint8Array;

export interface CrdtModules extends ChangeModules {
  readonly client: ChangeModules["client"] & {
    get(key: Key, options: GetOptions): Promise<ReadResult>;
  };
  readonly failures: Failures;
}

export type CrdtGetOptions = Omit<GetOptions, "bucket" | "version">;

export interface CrdtAddOptions extends Omit<
  UpdateOptions,
  "bucket" | "contentType" | "contentEncoding"
> {
  /**
   * Calls with the same id and items count as one. The first must be among the key's last 32 changes, unless it has
   * failed in this client within 10 minutes.
   */
  readonly writeId?: string | undefined;
}

export interface CrdtRemoveOptions<Content> extends CrdtAddOptions {
  /** An earlier result of `get` for this key. The call then removes nothing that was added since. */
  readonly seen?: Content;
}

/** The read behind each result of `get`, for the option `seen`. */
const reads = new WeakMap<object, { target: string; values: readonly StoredValue[] }>();

/** Reads and changes the keys of one bucket that hold one of the two types. `Content` is what the caller gets. */
export class CrdtKeys<Content extends object> {
  readonly bucket: string;
  readonly #type: CrdtType;
  readonly #present: (counts: Map<string, number>) => Content;
  readonly #modules: CrdtModules;

  constructor(
    options: { bucket: string; type: CrdtType; present: (counts: Map<string, number>) => Content },
    modules: CrdtModules,
  ) {
    checkWord("a bucket's name", options.bucket);
    this.bucket = parseBucketName(options.bucket);
    this.#type = options.type;
    this.#present = options.present;
    this.#modules = modules;
  }

  async get(key: Key, options: CrdtGetOptions): Promise<Content> {
    checkOptions(options, OPTIONS.crdtGet);
    const { bucket } = this;
    const ownKey = copyOfKey(key);
    const reading = await this.#modules.client.get(ownKey, { ...spreadable(options), bucket });
    checkMode(bucket, reading);
    const content = this.decode(reading, ownKey);
    reads.set(content, { target: targetOf(ownKey, bucket, {}), values: valuesOf(reading) });
    return content;
  }

  decode(stored: StoredValues, key?: Key): Content {
    if (!["absent", "value", "siblings"].includes(stored?.kind))
      throw new TypeError(`decode takes the result of a read, not ${shown(stored)}`);
    try {
      return this.#present(contentOf(this.#type, valuesOf(stored)));
    } catch (error) {
      throw this.#explained(error, key);
    }
  }

  async change(key: Key, edit: Edit, options: CrdtRemoveOptions<Content>): Promise<Content> {
    if (typeof options === "number" && this.#type === "counts")
      throw new TypeError("an amount goes with its item, as in { apples: 2 }");
    checkOptions(options, OPTIONS.crdtChange, edit.kind === "add" ? [] : ["seen"]);
    const { failures, mintWriteId } = this.#modules;
    const { writeId: given, seen: _, ...shared } = spreadable(options);
    const ownKey = copyOfKey(key);
    const hasSeen = edit.kind !== "add" && "seen" in options;
    const seen = hasSeen ? this.#readOf(ownKey, options.seen) : undefined;
    const writeId = parseWriteId(String(given ?? mintWriteId()));
    const call = { type: this.#type, key: ownKey, edit, writeId, seen };
    try {
      const inBucket = { ...shared, bucket: this.bucket };
      return this.#present(await performChange({ ...call, options: inBucket }, this.#modules));
    } catch (error) {
      if (!(error instanceof KvError) || error === shared.signal?.reason)
        throw this.#explained(error, ownKey);
      // A caller that retries with the error's write id must get the one that identifies the change.
      const { code, message, data, outcome, cause } = error;
      const own = failures.withKey({ ...data, outcome, writeId }, ownKey);
      throw new KvError(code, message, own, cause === undefined ? undefined : { cause });
    }
  }

  #readOf(key: Key, seen: Content | undefined): readonly StoredValue[] {
    const read = seen === undefined ? undefined : reads.get(seen);
    if (read?.target === targetOf(key, this.bucket, {})) return read.values;
    const problem = read === undefined ? shown(seen) : "that of another key";
    throw new TypeError(`the option seen takes the very result of get(), not ${problem}`);
  }

  #explained(error: unknown, key: Key | undefined): unknown {
    if (!(error instanceof FormError)) return error;
    const { failures } = this.#modules;
    const place = key === undefined ? "the key" : failures.placeOf(this.bucket, key);
    return failures.withKey(new TypeError(`${place} ${error.message}`), key);
  }
}
