import process from "node:process";
import { shown } from "../arguments.ts";
import { KeySpace, clampedTtlSeconds, type AdapterOptions } from "./key-space.ts";
import type { AdapterKind } from "./ownership.ts";
import { TEXT_TYPE } from "../calls/content.ts";

const KEYV: AdapterKind = {
  name: "keyv",
  hasType: (contentType) => contentType === TEXT_TYPE,
  hasShape: (json) =>
    "value" in json && Object.keys(json).every((name) => ["value", "expires"].includes(name)),
};

export type KeyvQuorateOptions = AdapterOptions;

interface Entry {
  readonly key: string;
  readonly value: unknown;
  readonly ttl?: number;
}

/** Without these, Keyv 6 awaits one key after another. The client sends concurrent calls as batches. */
const KEYV_6_METHODS = {
  async setMany(this: KeyvQuorate, entries: readonly Entry[]): Promise<boolean[]> {
    return allFinished(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  },
  async deleteMany(this: KeyvQuorate, keys: readonly string[]): Promise<boolean[]> {
    return allFinished(keys.map((key) => this.delete(key)));
  },
  async hasMany(this: KeyvQuorate, keys: string[]): Promise<boolean[]> {
    return (await this.getMany(keys)).map((value) => value !== undefined);
  },
};

/**
 * A store for Keyv 5 and 6: `new Keyv({ store: new KeyvQuorate({ client, bucket }) })`. Keyv serialises the values, and
 * prepends its namespace to the keys.
 */
export class KeyvQuorate {
  /** Keyv 5 offers `iterator()` only for a fixed list of dialects, and does nothing else with the name. */
  readonly opts = { dialect: "etcd" };
  /** Set by Keyv 5. It must not exist before, because its presence identifies that version. */
  declare namespace?: string | undefined;
  readonly #keys: KeySpace;
  /** Keyv 5 does not pass on `useKeyPrefix: false`, so only its keys show that. */
  #omitsNamespace = false;
  /** Those of the other Keyv 5 instances that share this store. */
  readonly #earlierNamespaces = new Set<string | undefined>();
  #keyvCount = 0;

  // Hidden from Keyv 5, which expects other result types and would skip its hooks. It writes concurrently by itself.
  static {
    for (const [name, method] of Object.entries(KEYV_6_METHODS)) {
      Object.defineProperty(this.prototype, name, {
        get(this: KeyvQuorate) {
          return "namespace" in this ? undefined : method;
        },
        set(this: KeyvQuorate, value: unknown) {
          Object.defineProperty(this, name, { value, writable: true, configurable: true });
        },
      });
    }
  }

  constructor(options: KeyvQuorateOptions) {
    this.#keys = new KeySpace(KEYV, options);
  }

  /** Returns the serialised value, which Keyv's interface types as the caller's `Value`. */
  async get<Value = string>(key: string): Promise<Value | undefined> {
    this.#noteKey(key);
    return (await this.#keys.get(key)).text() as Value | undefined;
  }

  async getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]> {
    return Promise.all(keys.map((key) => this.get<Value>(key)));
  }

  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    if (typeof value !== "string") {
      throw new TypeError(`Keyv must serialise values to strings, but passed ${shown(value)}`);
    }
    const ttlSeconds =
      typeof ttlMs === "number" && !Number.isNaN(ttlMs) ? clampedTtlSeconds(ttlMs) : undefined;
    this.#noteKey(key);
    await this.#keys.put(key, value, { ttlSeconds });
    return true;
  }

  async delete(key: string): Promise<boolean> {
    return this.#keys.delete(key);
  }

  async clear(): Promise<void> {
    // Keyv 5 does not say whose call this is, so one Keyv could delete the other's entries.
    if (this.#isShared) throw sharedStore("clear() deleted nothing");
    await this.#keys.clear({ namespace: prefixOf(this.namespace) });
    if (!this.#omitsNamespace || !this.namespace) return;
    throw new TypeError(
      "clear() cannot find keys without their namespace: with useKeyPrefix: false, also set namespace: undefined",
    );
  }

  /**
   * A Keyv 5 reads this once, just after it has set its `namespace`. It later passes the store's namespace, which is that
   * of the last Keyv, and drops the keys that lack it. So no earlier Keyv can get its own entries.
   */
  get iterator(): <Value = string>(
    namespace?: string,
  ) => AsyncGenerator<(string | Awaited<Value>)[], void> {
    const [own, position] = [this.namespace, this.#keyvCount];
    return (namespace) => {
      const isOwn = position === this.#keyvCount && namespace === own;
      if (this.#isShared && !isOwn) throw sharedStore("iterator() cannot list the keys");
      return this.#keys.texts(prefixOf(namespace));
    };
  }

  async disconnect(): Promise<void> {
    await this.#keys.close();
  }

  /**
   * Required by Keyv. The store emits no events, because each failure rejects the call that caused it.
   *
   * Keyv 5 calls this just before it sets `namespace`, so a store that has one is getting a further Keyv.
   */
  on(): this {
    if ("namespace" in this) this.#earlierNamespaces.add(this.namespace);
    this.#keyvCount += 1;
    return this;
  }

  get #isShared(): boolean {
    return this.#earlierNamespaces.values().some((earlier) => earlier !== this.namespace);
  }

  #noteKey(key: unknown): void {
    this.#omitsNamespace ||= !String(key).startsWith(prefixOf(this.namespace));
  }
}

function sharedStore(consequence: string): TypeError {
  const detail = `${consequence}, because Keyv instances with different namespaces share this KeyvQuorate: create one for each, with the same client`;
  // By default, Keyv 5 hides the error of `clear()`.
  process.emitWarning(detail, { code: "QUORATE_ADAPTER" });
  return new TypeError(detail);
}

/** Like `Promise.all`, but reports a failure only once no write is still running. */
async function allFinished<T>(writes: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(writes);
  return Promise.all(writes);
}

/** Matches the separators of both Keyv 5 (`:`) and Keyv 6 (`::`). */
function prefixOf(namespace: string | undefined): string {
  return namespace ? `${namespace}:` : "";
}
