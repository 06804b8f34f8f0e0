import { TTL_SECONDS_MAX } from "../../core/version/version.ts";
import { checkNames, shown } from "../arguments.ts";
import {
  KvClient,
  type ClientSettings,
  type Conflict,
  type Found,
  type TwoSiteSettings,
  type KeyMetadata,
  type KeyValue,
  type PutOptions,
  type ReadResult,
  type TouchResult,
  type Value,
  type WriteResult,
} from "../client.ts";
import { ADAPTER_HOST, type AdapterHost } from "../adapter-host.ts";
import { OperationOrder } from "./operation-order.ts";
import { Ownership, type AdapterKind } from "./ownership.ts";
import { TEXT_TYPE } from "../calls/content.ts";
import { absentIn, UNTYPED } from "../responses/reading.ts";
import { unlessLease } from "../prefix/spare-leases.ts";

/** Where an adapter stores its keys. */
export interface AdapterOptions {
  /** A client, which you close yourself, or the settings from which the adapter creates and closes its own. */
  readonly client: KvClient | ClientSettings | TwoSiteSettings;
  /** An existing bucket. */
  readonly bucket: string;
  /** Prepended to every key, so that several adapters can share a bucket. Default: none. */
  readonly prefix?: string | undefined;
  /** Declares that all keys under `prefix` are the adapter's, so that it lists and clears them whoever wrote them. */
  readonly exclusive?: boolean | undefined;
}

/** A part of an adapter's keys. */
interface Range {
  /** What the library puts before all of its keys. */
  readonly namespace?: string | undefined;
  /** What the keys start with after that. */
  readonly base?: string | undefined;
}

/** Requests on one key, for an operation that has reached the front of that key's queue. */
export interface KeyRequests {
  get(): Promise<ReadResult>;
  /** @param value a string, bytes or a stream */
  put(value: Value, options: PutOptions): Promise<WriteResult>;
  touch(ttlSeconds: number, ifMatch: string | undefined): Promise<TouchResult>;
  delete(): Promise<WriteResult>;
}

/**
 * An adapter's keys under one prefix of one bucket. All methods take and return keys without that prefix, and take effect on
 * each key in call order.
 */
export class KeySpace {
  readonly client: KvClient;
  readonly #ownsClient: boolean;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #host: AdapterHost;
  readonly #order: OperationOrder;
  readonly #ownership: Ownership;

  /** @throws TypeError naming an option that is missing, unknown or of the wrong type */
  constructor(
    kind: AdapterKind,
    options: AdapterOptions,
    adapterOptionNames: readonly string[] = [],
  ) {
    checkNames(options, ["client", "bucket", "prefix", "exclusive", ...adapterOptionNames]);
    const { client, bucket, prefix = "", exclusive = false } = options;
    if (typeof client !== "object" || client === null) {
      throw wrongOption("client", "a KvClient or its settings", client);
    }
    if (typeof bucket !== "string") throw wrongOption("bucket", "the name of a bucket", bucket);
    if (typeof prefix !== "string") throw wrongOption("prefix", "a string", prefix);
    if (typeof exclusive !== "boolean") throw wrongOption("exclusive", "true or false", exclusive);
    // After `prefix: process.env.UNSET`, `clear()` would empty the whole bucket.
    if (exclusive && "prefix" in options && options.prefix === undefined)
      throw wrongOption("prefix", "a string if exclusive is true", undefined);
    // Not `instanceof`: the client may come from the other of the two packages.
    this.client = "listPage" in client ? client : new KvClient(client);
    this.#ownsClient = this.client !== client;
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#ownership = new Ownership(kind, { prefix, exclusive });
    this.#host = KvClient[ADAPTER_HOST](this.client);
    this.#order = new OperationOrder(this.#host);
  }

  get(key: string): Promise<ReadResult> {
    return this.#order.run(idOf(key), "read", () => this.#requests(key).get());
  }

  /** No other operation on the key runs between the requests of `task`. */
  write<T>(key: string, task: (requests: KeyRequests) => Promise<T>): Promise<T> {
    return this.#order.run(idOf(key), "write", () => task(this.#requests(key)));
  }

  /** For a put of a stream. No operation waits for it: it takes its place in the client's order when the stream has ended. */
  stream<T>(key: string, task: (requests: KeyRequests) => Promise<T>): Promise<T> {
    return task(this.#requests(key));
  }

  /** @param value a string or bytes */
  put(key: string, value: Value, options: PutOptions): Promise<void> {
    return this.#order.put(idOf(key), () => this.#requests(key).put(value, options));
  }

  /** Like {@link write}, but skipped if the next operation on the key is an overwrite that is already waiting. */
  overwrite(key: string, task: (requests: KeyRequests) => Promise<unknown>): Promise<void> {
    return this.#order.overwrite(idOf(key), () => task(this.#requests(key)));
  }

  /** @returns false only if the key is known to have had no value, which only a `strong` bucket reports. */
  async delete(key: string): Promise<boolean> {
    const { removed } = await this.write(key, (requests) => requests.delete());
    return removed ?? true;
  }

  keys(base = ""): Promise<string[]> {
    return this.#order.list(async () => {
      if (this.#ownership.needsValues)
        return Array.fromAsync(this.#entries({ base }), ([key]) => key);
      const all: string[] = [];
      const listing = {
        bucket: this.#bucket,
        prefix: this.#prefix + base,
        metadata: true,
      } as const;
      for await (const { keys, metadata } of this.client.list(listing)) {
        for (const [at, key] of keys.entries()) {
          // No adapter has written the keys that are not text.
          if (typeof key === "string" && this.#owns(metadata[at] ?? {}))
            all.push(key.slice(this.#prefix.length));
        }
      }
      return all;
    });
  }

  /** Under a shared prefix, only a listing tells the adapter's keys from the others. */
  async count(): Promise<number> {
    if (!this.#ownership.isExclusive) return (await this.keys()).length;
    const range = { bucket: this.#bucket, prefix: this.#prefix };
    return this.#order.list(() => this.client.countKeys(range));
  }

  entries(): Promise<[key: string, stored: KeyValue][]> {
    return this.#order.list(() => Array.fromAsync(this.#entries({})));
  }

  /** No operation waits for an iteration, because its consumer may pause it or write during it. */
  async *texts(namespace: string): AsyncGenerator<[key: string, text: string], void> {
    await this.#order.settled();
    for await (const [key, stored] of this.#entries({ namespace })) yield [key, stored.text()];
  }

  clear({ namespace = "", base = "" }: Range = {}): Promise<void> {
    const [bucket, prefix] = [this.#bucket, this.#prefix + namespace + base];
    return this.#order.clear({
      prefix: namespace + base,
      deleteAll: (inOrder) =>
        this.#host.deletePrefix(
          prefix,
          { bucket, all: prefix === "" },
          {
            // No adapter has operations on a key that is not text.
            inOrder: (key, remove) =>
              typeof key === "string" ? inOrder(key.slice(this.#prefix.length), remove) : remove(),
            selects: (listed) => this.#owns(listed, namespace),
            needsValues: this.#ownership.needsValues,
          },
        ),
      delete: async (name) => {
        const key = this.#prefix + name;
        const stored = await this.client.get(key, { bucket });
        if (stored.kind !== "absent" && !this.#owns(stored, namespace)) return;
        await unlessLease((guard) => this.client.delete(key, { bucket, ...guard }));
      },
    });
  }

  close(): Promise<void> {
    return this.#ownsClient ? this.client.close() : this.#order.settled();
  }

  #requests(name: string): KeyRequests {
    const [client, bucket, key] = [this.client, this.#bucket, this.#prefix + name];
    return {
      get: async () => {
        const stored = await client.get(key, { bucket });
        const isHidden = stored.kind === "value" && this.#ownership.isOfOtherAdapter(stored);
        return isHidden ? absentIn({}, undefined) : stored;
      },
      put: (value, options) => {
        const type = options.contentType ?? (typeof value === "string" ? TEXT_TYPE : UNTYPED);
        return client.put(key, value, {
          ...options,
          bucket,
          contentType: this.#ownership.marked(type),
        });
      },
      touch: (ttlSeconds, ifMatch) =>
        client.touch(key, { bucket, ttlSeconds, ...(ifMatch !== undefined && { ifMatch }) }),
      delete: () => client.delete(key, { bucket }),
    };
  }

  #owns(listed: KeyMetadata | Found | Conflict, namespace?: string): boolean {
    const all = "siblings" in listed ? listed.siblings : [listed];
    return all.every((stored) => this.#ownership.owns(stored, namespace));
  }

  async *#entries({
    namespace = "",
    base = "",
  }: Range): AsyncGenerator<[key: string, stored: KeyValue], void> {
    const listing = {
      bucket: this.#bucket,
      prefix: this.#prefix + namespace + base,
      values: true,
    } as const;
    for await (const { entries } of this.client.list(listing)) {
      for (const entry of entries) {
        if (typeof entry.key === "string" && this.#owns(entry, namespace))
          yield [entry.key.slice(this.#prefix.length), entry];
      }
    }
  }
}

/** Rounds up to a whole millisecond, and clamps to the range of TTLs that a node accepts. */
export function clampedTtlSeconds(ttlMs: number): number {
  return Math.min(Math.max(1, Math.ceil(ttlMs)) / 1000, TTL_SECONDS_MAX);
}

/** @throws TypeError unless the option is omitted or a positive number */
export function checkTtlOption(ttlSeconds: unknown): void {
  if (ttlSeconds === undefined || (typeof ttlSeconds === "number" && ttlSeconds > 0)) return;
  throw wrongOption("ttlSeconds", "a positive number", ttlSeconds);
}

/** Keyv without a namespace passes on whatever key the application gave it, such as a number. */
function idOf(key: unknown): string {
  return String(key);
}

function wrongOption(name: string, takes: string, input: unknown): TypeError {
  return new TypeError(`the option ${name} takes ${takes}, not ${shown(input)}`);
}
