import { EMPTY_CONTEXT } from "../core/causal/empty-context.ts";
import { parseBucketName } from "../core/ids.ts";
import {
  checkNames,
  checkAbsent,
  checkWord,
  copyOfKey,
  copyOfOptions,
  isThenable,
  shown,
  spreadable,
} from "./arguments.ts";
import {
  IS_JSON,
  type ChangesOptions,
  type DeleteOptions,
  type GetOptions,
  type ListEntriesOptions,
  type ListOptions,
  type Merge,
  type PutOptions,
  type TouchOptions,
  type UpdateOptions,
  type WatchOptions,
} from "./calls/call-options.ts";
import { JSON_TYPE, strictJsonText } from "./calls/content.ts";
import { roundedIntegerIn } from "./calls/json-text.ts";
import type { ChangedValue } from "./calls/changes-page.ts";
import type { KeyValue, ValuesPage } from "./calls/list-page.ts";
import type { Failures } from "./failures.ts";
import type { LiveCopy } from "./live-copy/live-copy.ts";
import { DECODE, type LiveCopyOptions, type LiveValue } from "./live-copy/options.ts";
import type { DeletePrefixOptions, DeletePrefixResult } from "./prefix/delete-prefix.ts";
import type { CountOptions } from "./prefix/count.ts";
import {
  contentsOf,
  withLease,
  type ReadResult,
  type SiblingContent,
} from "./responses/reading.ts";
import type { TouchResult, WriteResult } from "./responses/results.ts";
import { SCOPE, type Scope } from "./transactions/scope.ts";
import { keepsTtl } from "./updating/keep-ttl.ts";
import type { ChangeEvent } from "./updating/subscribe.ts";

type Key = string | Uint8Array;

/** The methods of `KvClient` that a handle calls. */
interface Client {
  get(key: Key, options: GetOptions): Promise<ReadResult>;
  put(key: Key, value: string, options: PutOptions): Promise<WriteResult>;
  delete(key: Key, options: DeleteOptions): Promise<WriteResult>;
  deletePrefix(prefix: Key, options: DeletePrefixOptions): Promise<DeletePrefixResult>;
  countKeys(options: CountOptions): Promise<number>;
  touch(key: Key, options: TouchOptions): Promise<TouchResult>;
  update(key: Key, merge: Merge, options: UpdateOptions): Promise<WriteResult | undefined>;
  listKeys(options: ListEntriesOptions): AsyncIterable<Key>;
  listEntries(options: ListEntriesOptions): AsyncIterable<KeyValue>;
  listPage(options: ListOptions & { values: true }): Promise<ValuesPage>;
  watch(key: Key, options: WatchOptions): AsyncIterable<ReadResult>;
  changes(bucket: string, options: { values: true }): AsyncIterable<ChangeEvent<ChangedValue>>;
  liveCopy(bucket: string, options: object): unknown;
}

/** The options that the handle sets itself. */
const FIXED = ["bucket", "contentType", "contentEncoding", "values"] as const;
type InBucket<Options> = Omit<Options, (typeof FIXED)[number]>;

const CALLBACKS = ["merge", "onInvalid"] as const;

export interface JsonBucketOptions<T> {
  /** Combines two or more siblings, in no particular order. Without it, reading a key that has siblings throws. */
  readonly merge?: ((siblings: readonly T[]) => T) | undefined;
  /** With it, listings, feeds and live copies skip a value that is not JSON or would be rounded, and report it here. */
  readonly onInvalid?: ((error: TypeError, key: Key) => void) | undefined;
}

export interface JsonEntry<T> {
  readonly key: Key;
  readonly value: T;
  /** Pass it as `ifMatch` in mode `strong`. */
  readonly etag: string | undefined;
  /** Pass it as `context` in mode `siblings`. */
  readonly context: string | undefined;
  /** ISO 8601. undefined if the value does not expire, or was merged from siblings. */
  readonly expiresAt: string | undefined;
  /** Set for an exclusive lease. */
  readonly lease?: true | undefined;
}

export interface JsonPage<T> {
  readonly entries: readonly JsonEntry<T>[];
  /** With a `delimiter`: the folders, whose keys are not among the entries. */
  readonly folders: readonly Key[];
  /** The cursor for the next page; undefined on the last page. */
  readonly cursor: string | undefined;
}

export interface JsonUpdateResult<T> extends WriteResult {
  /** The value that was written. undefined if the key was deleted. */
  readonly value: T | undefined;
}

export interface JsonChange<T> extends ChangeEvent {
  /** undefined if the key was deleted or has expired. */
  readonly value: T | undefined;
}

/**
 * One bucket whose values are JSON of type `T`, which is not validated at run time. The methods work like those of
 * `KvClient`. They throw a TypeError for a stored value that is not JSON, or a new one that JSON cannot represent.
 */
export class JsonBucket<T = unknown> {
  readonly name: string;
  readonly #merge: JsonBucketOptions<T>["merge"];
  readonly #onInvalid: JsonBucketOptions<T>["onInvalid"];
  readonly #client: Client;
  readonly #failures: Failures;

  constructor(name: string, options: JsonBucketOptions<T>, client: Client, failures: Failures) {
    checkWord("a bucket's name", name);
    checkNames(options, CALLBACKS);
    for (const option of CALLBACKS) {
      if (options[option] === undefined || typeof options[option] === "function") continue;
      throw new TypeError(`the option ${option} takes a function, not ${shown(options[option])}`);
    }
    this.name = parseBucketName(name);
    this.#merge = options.merge;
    this.#onInvalid = options.onInvalid;
    this.#client = client;
    this.#failures = failures;
  }

  /** Returns the key's value, or undefined if it has none. */
  async get(key: Key, options: InBucket<GetOptions> = {}): Promise<T | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  /** Like {@link get}, but also returns the ETag, causal context and expiry. */
  async getEntry(key: Key, options: InBucket<GetOptions> = {}): Promise<JsonEntry<T> | undefined> {
    return this.#entry(copyOfKey(key), await this.#client.get(key, this.#scoped(options)));
  }

  /** In a `siblings` bucket, pass `context: entry?.context`. If there was no entry, the put replaces nothing. */
  async put(key: Key, value: T, options: InBucket<PutOptions> = {}): Promise<WriteResult> {
    const scoped = { ...this.#scoped(options), contentType: JSON_TYPE };
    // Omitting it would overwrite a concurrent value in a bucket with `blindWrites: "overwrite"`.
    if ("context" in scoped && scoped.context === undefined) scoped.context = EMPTY_CONTEXT;
    return this.#client.put(key, strictJsonText(value), scoped);
  }

  /**
   * Compare-and-set: writes only if the key is still as `getEntry` returned it, which includes being absent. Requires
   * mode `strong`. The key keeps its expiry, as in an `update`, unless the entry is a lease.
   * @throws KvError `condition-unmet` otherwise
   */
  async putIfUnchanged(
    key: Key,
    value: T,
    entry: Pick<JsonEntry<T>, "etag" | "lease"> | undefined,
    options: Omit<InBucket<PutOptions>, "ifMatch" | "ifAbsent"> = {},
  ): Promise<WriteResult> {
    checkAbsent(options, ["ifMatch", "ifAbsent"]);
    if (entry !== undefined && typeof entry?.etag !== "string")
      throw new TypeError(`putIfUnchanged takes the result of getEntry, not ${shown(entry)}`);
    const condition =
      entry?.etag === undefined
        ? { ifAbsent: true }
        : { ifMatch: entry.etag, keepTtl: keepsTtl(options, entry) };
    return this.put(key, value, { ...spreadable(options), ...condition });
  }

  async delete(key: Key, options: InBucket<DeleteOptions> = {}): Promise<WriteResult> {
    return this.#client.delete(key, this.#scoped(options));
  }

  async deletePrefix(
    prefix: Key,
    options: InBucket<DeletePrefixOptions> = {},
  ): Promise<DeletePrefixResult> {
    const { all, dryRun, onProgress } = options;
    const own = { all, dryRun, onProgress };
    const scoped = this.#scoped(copyOfOptions(options));
    return this.#client.deletePrefix(prefix, { ...scoped, ...own });
  }

  async countKeys(options: InBucket<CountOptions> = {}): Promise<number> {
    return this.#client.countKeys(this.#scoped(options));
  }

  async touch(key: Key, options: InBucket<TouchOptions>): Promise<TouchResult> {
    return this.#client.touch(key, this.#scoped(options));
  }

  /**
   * Read-modify-write without lost updates. Requires mode `siblings` or `strong`.
   * @param modify returns the new value, `null` to delete the key, or `undefined` to leave it. It may run more than once.
   * @returns the write with its `value`, or undefined if nothing was written
   */
  async update(
    key: Key,
    modify: (current: T | undefined) => T | null | undefined | Promise<T | null | undefined>,
    options: InBucket<UpdateOptions> = {},
  ): Promise<JsonUpdateResult<T> | undefined> {
    const ownKey = copyOfKey(key);
    let json: string | null = null;
    const merge = async (contents: readonly SiblingContent[]) => {
      const current = this.#decode(ownKey, contents);
      const returned = modify(current);
      // No needless `await`, during which another update could change a shared object.
      const next = isThenable(returned) ? await returned : returned;
      // Returning another client's stored null unchanged must not delete the key.
      if (next === undefined || (next === null && current === null)) return undefined;
      json = next === null ? null : strictJsonText(next);
      return json;
    };
    const scoped = { ...this.#scoped(options), [IS_JSON]: true };
    const written = await this.#client.update(key, merge, scoped);
    return written && { ...written, value: json === null ? undefined : JSON.parse(json) };
  }

  /** Returns one page of entries, starting at `cursor`. A short or empty page is not necessarily the last. */
  async listPage(options: InBucket<Omit<ListOptions, "metadata">> = {}): Promise<JsonPage<T>> {
    const page = await this.#client.listPage({ ...this.#scoped(options), values: true });
    const entries = page.entries
      .filter((result) => !this.#skips(result.key, contentsOf(result)))
      .flatMap((result) => this.#entry(result.key, result) ?? []);
    return { entries, folders: page.folders, cursor: page.cursor };
  }

  listKeys(options: InBucket<ListEntriesOptions> = {}): AsyncGenerator<Key, void> {
    return this.#listKeys(copyOfOptions(options));
  }

  listEntries(options: InBucket<ListEntriesOptions> = {}): AsyncGenerator<JsonEntry<T>, void> {
    return this.#listEntries(copyOfOptions(options));
  }

  /** Yields what {@link get} returns, and again after each change. */
  watch(key: Key, options: InBucket<WatchOptions> = {}): AsyncGenerator<T | undefined, void> {
    return this.#watch(copyOfKey(key), copyOfOptions(options));
  }

  /** Subscribes to the bucket's change feed, with values. */
  changes(options: InBucket<ChangesOptions> = {}): AsyncGenerator<JsonChange<T>, void> {
    return this.#changes(copyOfOptions(options));
  }

  /** Keeps the bucket's values, or those under a prefix, in memory and up to date. */
  liveCopy(options: LiveCopyOptions<T> = {}): LiveCopy<T> {
    checkAbsent(options, FIXED);
    const decode = (stored: LiveValue): T | undefined => {
      const contents = stored.kind === "value" ? [stored] : stored.siblings;
      return this.#skips(stored.key, contents) ? undefined : this.#decode(stored.key, contents);
    };
    const decoding = { ...spreadable(options), [DECODE]: decode };
    return this.#client.liveCopy(this.name, decoding) as LiveCopy<T>;
  }

  /** Internal: what `in` of a transaction needs. */
  [SCOPE](): Scope<T | undefined> {
    return {
      options: (options) => this.#scoped(options),
      encode: (value) => ({ value: strictJsonText(value), contentType: JSON_TYPE }),
      decode: (key, entry) => this.#decode(key, contentsOf(entry)),
    };
  }

  async *#listKeys(options: InBucket<ListEntriesOptions>): AsyncGenerator<Key, void> {
    yield* this.#client.listKeys(this.#scoped(options));
  }

  async *#listEntries(options: InBucket<ListEntriesOptions>): AsyncGenerator<JsonEntry<T>, void> {
    for await (const result of this.#client.listEntries(this.#scoped(options))) {
      if (this.#skips(result.key, contentsOf(result))) continue;
      const entry = this.#entry(result.key, result);
      if (entry !== undefined) yield entry;
    }
  }

  async *#watch(key: Key, options: InBucket<WatchOptions>): AsyncGenerator<T | undefined, void> {
    for await (const result of this.#client.watch(key, this.#scoped(options))) {
      if (!this.#skips(key, contentsOf(result))) yield this.#decode(key, contentsOf(result));
    }
  }

  async *#changes(options: InBucket<ChangesOptions>): AsyncGenerator<JsonChange<T>, void> {
    checkAbsent(options, FIXED);
    for await (const change of this.#client.changes(this.name, { ...options, values: true })) {
      const { key, etag, writeId, lastModified, deleted, expired, cursor } = change;
      const contents =
        change.kind === "absent" ? [] : change.kind === "value" ? [change] : change.siblings;
      if (this.#skips(key, contents)) continue;
      const value = this.#decode(key, contents);
      yield { key, value, etag, writeId, lastModified, deleted, expired, cursor };
    }
  }

  #scoped<Options extends object>(options: Options): Options & { bucket: string } {
    checkAbsent(options, FIXED);
    return { ...spreadable(options), bucket: this.name };
  }

  #entry(key: Key, result: ReadResult): JsonEntry<T> | undefined {
    const value = this.#decode(key, contentsOf(result));
    if (result.kind === "absent" || value === undefined) return undefined;
    const expiresAt = result.kind === "value" ? result.expiresAt : undefined;
    const { etag, context } = result;
    const entry: JsonEntry<T> = { key, value, etag, context, expiresAt };
    return withLease(entry, result.kind === "value" && result.lease);
  }

  /** Reports an invalid value to `onInvalid`. An error of `merge` is the program's own, and is never skipped. */
  #skips(key: Key, contents: readonly SiblingContent[]): boolean {
    if (this.#onInvalid === undefined) return false;
    try {
      this.#parse(key, contents);
      return false;
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      this.#onInvalid(error, key);
      return true;
    }
  }

  #parse(key: Key, contents: readonly SiblingContent[]): readonly T[] {
    try {
      return contents.map((content) => content.json<T>());
    } catch (cause) {
      const rounded =
        cause instanceof RangeError && roundedIntegerIn(contents.map((it) => it.text()).join());
      const problem = rounded ? `has ${rounded}, which would be rounded` : "is not JSON";
      const advice = "read its text with the client's get()";
      throw this.#unreadable(key, `${problem}: ${advice}`, { cause });
    }
  }

  #decode(key: Key, contents: readonly SiblingContent[]): T | undefined {
    const values = this.#parse(key, contents);
    if (values.length <= 1) return values[0];
    const merged = this.#merge?.(values);
    if (merged !== undefined && merged !== null && !(merged instanceof Promise)) return merged;
    const advice = "pass jsonBucket() a synchronous merge function that returns one value";
    throw this.#unreadable(key, `has ${values.length} siblings: ${advice}`);
  }

  #unreadable(key: Key, problem: string, options?: ErrorOptions): TypeError {
    const error = new TypeError(`${this.#failures.placeOf(this.name, key)} ${problem}`, options);
    return this.#failures.withKey(error, key);
  }
}
