import type { CallOptions, PutOptions } from "../../client/calls/call-options.ts";
import type { KvClient } from "../../client/client.ts";
import { hasCode, KvError } from "../../core/errors.ts";

type Put = Pick<PutOptions, "bucket" | "isRetry" | "ttlSeconds">;

/**
 * Sends puts to a cluster that may still have nodes of 0.11.0, which reject `ttl=none`. In a bucket without a default
 * TTL, an ordinary put means the same. In any other it would make the value expire, so the put fails.
 */
export class PermanentPuts {
  readonly #client: Pick<KvClient, "admin">;
  readonly #limits: Pick<CallOptions, "signal" | "timeoutMs">;
  /** The default TTL of each bucket in which such a node has rejected a put; undefined: it cannot be looked up. */
  readonly #ttls = new Map<string, Promise<number | null | undefined>>();

  constructor(client: Pick<KvClient, "admin">, limits: Pick<CallOptions, "signal" | "timeoutMs">) {
    this.#client = client;
    this.#limits = limits;
  }

  /** @throws KvError `upgrade-incomplete`, or the put's own error */
  async send<P extends Put, T>(options: P, put: (options: P) => Promise<T>): Promise<T> {
    const { bucket = "default", ttlSeconds } = options;
    if (ttlSeconds !== null) return put(options);
    const ordinary = { ...options, ttlSeconds: undefined };
    if ((await this.#ttls.get(bucket)) === null) return put(ordinary);
    try {
      return await put(options);
    } catch (error) {
      if (!hasCode(error, "parameter-invalid") || !/\bttl'? must be/.test(error.message))
        throw error;
      const { outcome } = error;
      const ttl = await this.#ttls.getOrInsertComputed(bucket, () => this.#lookUp(bucket));
      if (ttl === null)
        return put(outcome === "unknown" ? { ...ordinary, isRetry: true } : ordinary);
      const has = ttl === undefined ? "may have a default TTL" : `has a default TTL of ${ttl} s`;
      const detail = `the value must not expire, but bucket '${bucket}' ${has}, which a node of 0.11.0 cannot override; finish the upgrade first`;
      throw new KvError("upgrade-incomplete", detail, { outcome }, { cause: error });
    }
  }

  /** A proxy may hide the buckets. */
  #lookUp(bucket: string): Promise<number | null | undefined> {
    return this.#client.admin.bucket(bucket, this.#limits).then(
      ({ ttlSeconds }) => ttlSeconds,
      () => undefined,
    );
  }
}
