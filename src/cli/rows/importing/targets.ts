import type { Bucket } from "../../../client/calls/bucket-calls.ts";
import type { KvClient } from "../../../client/client.ts";
import { hasCode } from "../../../core/errors.ts";
import type { NodeClock } from "../node-clock.ts";

/** An import also works without what a lookup finds, only more slowly. */
const LOOKUP_MS = 2_000;

/** A bucket into which rows are imported. */
export interface Target {
  /** undefined: a proxy hides it, or no node responded. */
  readonly properties: Bucket | undefined;
  /** The error, if the bucket does not exist. */
  readonly notFound: Error | undefined;
  /** When the lookup began, by a node's clock. */
  readonly sinceMs: number;
  /** It had no keys, or does not exist. */
  readonly isEmpty: boolean;
}

interface Modules {
  /** undefined: a preview without a cluster. */
  readonly client: Pick<KvClient, "admin" | "list"> | undefined;
  readonly clock: NodeClock;
  readonly signal: AbortSignal;
}

/** Looks up each bucket of an import once. */
export class Targets {
  readonly #modules: Modules;
  readonly #lookups = new Map<string, Promise<Target>>();

  constructor(modules: Modules) {
    this.#modules = modules;
  }

  of(bucket: string): Promise<Target> {
    return this.#lookups.getOrInsertComputed(bucket, () => this.#lookUp(bucket));
  }

  async #lookUp(bucket: string): Promise<Target> {
    const { client, clock } = this.#modules;
    const sinceMs = clock.now();
    // A listing takes many pages to get past many tombstones.
    const signal = AbortSignal.any([this.#modules.signal, AbortSignal.timeout(LOOKUP_MS)]);
    const [lookup, listing] = await Promise.allSettled([
      client?.admin.bucket(bucket, { signal }),
      client && isEmpty(client, bucket, signal),
    ]);
    const notFound = [lookup, listing]
      .map((result): unknown => result.status === "rejected" && result.reason)
      .find((reason): reason is Error => hasCode(reason, "bucket-not-found"));
    return {
      properties: lookup.status === "fulfilled" ? lookup.value : undefined,
      notFound,
      sinceMs,
      isEmpty: notFound !== undefined || (listing.status === "fulfilled" && listing.value === true),
    };
  }
}

async function isEmpty(
  client: Pick<KvClient, "list">,
  bucket: string,
  signal: AbortSignal,
): Promise<boolean> {
  for await (const { keys } of client.list({ bucket, pageLimit: 1, signal })) {
    if (keys.length > 0) return false;
  }
  return true;
}
