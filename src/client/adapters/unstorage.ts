import type { KvClient, Value } from "../client.ts";
import { copyOfValue } from "../calls/copies.ts";
import {
  checkTtlOption,
  KeySpace,
  clampedTtlSeconds,
  type AdapterOptions,
  type KeyRequests,
} from "./key-space.ts";
import type { AdapterKind } from "./ownership.ts";
import { isStream, TEXT_TYPE } from "../calls/content.ts";
import { UNTYPED } from "../responses/reading.ts";

const UNSTORAGE: AdapterKind = {
  name: "unstorage",
  // A listing of metadata omits the type of raw bytes.
  hasType: (contentType) => [TEXT_TYPE, UNTYPED, ""].includes(contentType),
};

export interface QuorateDriverOptions extends AdapterOptions {
  /** The TTL of items that are written without a `ttl` of their own. Defaults to the bucket's. */
  readonly ttlSeconds?: number | undefined;
}

interface ItemOptions {
  /** In seconds. As in unstorage's own drivers, 0 sets no TTL. */
  readonly ttl?: number | undefined;
}

type ItemMeta = {
  readonly size: number;
  readonly mtime?: Date;
  /** The remaining seconds. */
  readonly ttl?: number;
};

/** The part of unstorage's `Driver` that is implemented, declared here so that the types need no other package. */
export interface QuorateDriver {
  readonly name: string;
  readonly flags: { readonly ttl: boolean };
  readonly getInstance: () => KvClient;
  readonly hasItem: (key: string) => Promise<boolean>;
  readonly getItem: (key: string) => Promise<string | null>;
  readonly getItemRaw: (key: string) => Promise<Uint8Array | null>;
  readonly getMeta: (key: string) => Promise<ItemMeta | null>;
  readonly setItem: (key: string, value: string, options?: ItemOptions) => Promise<void>;
  readonly setItemRaw: (key: string, value: Value, options?: ItemOptions) => Promise<void>;
  readonly removeItem: (key: string) => Promise<void>;
  readonly getKeys: (base?: string) => Promise<string[]>;
  readonly clear: (base?: string) => Promise<void>;
  readonly dispose: () => Promise<void>;
}

/** A driver for unstorage: `createStorage({ driver: quorateDriver({ client, bucket }) })`. */
export function quorateDriver(options: QuorateDriverOptions): QuorateDriver {
  const keys = new KeySpace(UNSTORAGE, options, ["ttlSeconds"]);
  const { ttlSeconds: defaultTtl } = options;
  checkTtlOption(defaultTtl);
  const setItem = async (key: string, value: Value, item?: ItemOptions): Promise<void> => {
    const ttl = item?.ttl ?? defaultTtl;
    const ttlSeconds = ttl ? clampedTtlSeconds(ttl * 1000) : undefined;
    // The write may wait for earlier operations on the key.
    const { value: copy, contentType } = copyOfValue(value);
    const put = (requests: KeyRequests): Promise<unknown> =>
      requests.put(copy, { contentType, ttlSeconds });
    if (isStream(value) && !(value instanceof Blob)) await keys.stream(key, put);
    else if (isStream(value)) await keys.write(key, put);
    else await keys.put(key, copy, { contentType, ttlSeconds });
  };
  // unstorage calls these functions without `this`.
  return {
    name: "quorate",
    flags: { ttl: true },
    getInstance: () => keys.client,
    hasItem: async (key) => (await keys.get(key)).kind !== "absent",
    getItem: async (key) => (await keys.get(key)).text() ?? null,
    async getItemRaw(key) {
      const item = await keys.get(key);
      // For siblings, `text` throws the error that explains them.
      return item.kind === "value" ? item.value : (item.text() ?? null);
    },
    async getMeta(key) {
      const item = await keys.get(key);
      if (item.kind !== "value") return null;
      const { value, lastModified, expiresAt } = item;
      return {
        size: value.length,
        ...(lastModified && { mtime: new Date(lastModified) }),
        ...(expiresAt && { ttl: clampedTtlSeconds(Date.parse(expiresAt) - Date.now()) }),
      };
    },
    setItem,
    setItemRaw: setItem,
    removeItem: async (key) => {
      await keys.delete(key);
    },
    getKeys: (base) => keys.keys(base),
    clear: (base) => keys.clear({ base }),
    dispose: () => keys.close(),
  };
}

// oxlint-disable-next-line import/no-default-export -- frameworks that load a driver by its module name need it
export { quorateDriver as default };
