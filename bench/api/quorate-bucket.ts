import type { KvClient, WriteResult } from "../../src/client/client.ts";
import { valueOf } from "../clients/store.ts";
import { BUCKETS, inBatches, TTL_SECONDS, type Bucket, type BucketName } from "./bucket.ts";

/** @param bulkClient for a call on many keys, which a client without `autoBatch` would send one by one */
export function quorateBucket(client: KvClient, bucket: BucketName, bulkClient = client): Bucket {
  const written = new Map<string, WriteResult>();
  const contextOf = (key: string): object =>
    BUCKETS[bucket].mode === "siblings" && written.has(key)
      ? { context: written.get(key)?.context }
      : {};
  const conditionOf = (key: string): object =>
    BUCKETS[bucket].mode === "strong" && written.has(key)
      ? { ifMatch: written.get(key)?.etag }
      : {};
  return {
    get: async (key) => (await client.get(key, { bucket })).text(),
    put: (key, value) => client.put(key, value, { bucket }),
    putWithTtl: (key, value) => client.put(key, value, { bucket, ttlSeconds: TTL_SECONDS }),
    async replace(key, value) {
      const options = { bucket, ...contextOf(key), ...conditionOf(key) };
      written.set(key, await client.put(key, value, options));
    },
    update: (key, value) => client.update(key, () => value, { bucket }),
    delete: (key) => client.delete(key, { bucket, ...contextOf(key) }),
    increment: (key) => client.increment(key, { bucket }),
    lockAndRelease: (key) => client.lock(key, { bucket }, () => undefined),
    fill: (keys) =>
      inBatches(keys, async (batch) => {
        const puts = batch.map((key) => ({ op: "put" as const, bucket, key, value: valueOf(key) }));
        for (const result of await client.batch(puts))
          if (result.kind === "failed") throw result.error;
      }),
    async list(prefix, { limit, values }) {
      const page = { bucket, prefix, pageLimit: limit, values };
      return (await client.listPage(page)).keys.length;
    },
    count: () => client.countKeys({ bucket }),
    deletePrefix: async (prefix) => (await bulkClient.deletePrefix(prefix, { bucket })).deleted,
    position: async () => (await client.changesPage(bucket, { since: "now" })).cursor,
    async *changes(since, signal) {
      for await (const { key } of client.changes(bucket, { since, signal, values: true }))
        yield String(key);
    },
  };
}
