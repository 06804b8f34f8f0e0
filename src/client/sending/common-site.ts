import { KvError } from "../../core/errors.ts";
import { MIRROR_HEADER } from "../../core/mirror/site-report.ts";
import type { ClientModules } from "../options.ts";
import type { BucketSite, CallContext } from "./attempt.ts";

const PAUSE_MS = 50;

/**
 * The site of a transaction's buckets, while they all have the same one. Following only one of them could write to an
 * unrelated bucket of the same name at the other site.
 */
export class CommonSite implements BucketSite {
  readonly #buckets: readonly BucketSite[];
  readonly #modules: ClientModules;
  #parts: readonly (CallContext | undefined)[] = [];
  #current: CallContext | undefined;

  constructor(buckets: readonly BucketSite[], modules: ClientModules) {
    this.#buckets = buckets;
    this.#modules = modules;
  }

  get current(): CallContext | undefined {
    const parts = this.#buckets.map(({ current }) => current);
    if (parts.every((part, at) => part === this.#parts[at])) return this.#current;
    const [first] = parts;
    const isCommon = first && parts.every((part) => part?.endpoints === first.endpoints);
    const header = parts.map((part) => part?.condition?.[MIRROR_HEADER]).join(", ");
    this.#parts = parts;
    this.#current = isCommon ? { ...first, condition: { [MIRROR_HEADER]: header } } : undefined;
    return this.#current;
  }

  poll(): void {
    for (const bucket of this.#buckets) bucket.poll();
  }

  missed(): void {
    for (const bucket of this.#buckets) bucket.missed();
  }

  /** The response does not say which bucket has moved. Only this call waits, while all of them are checked. */
  refused(): void {
    this.#current = undefined;
  }

  async wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<CallContext | KvError> {
    const { now, sleep } = this.#modules;
    const until = now() + timeoutMs;
    for (;;) {
      const sites = await Promise.all(this.#buckets.map((one) => one.wait(until - now(), signal)));
      const found = sites.find((site) => site instanceof KvError) ?? this.current;
      if (found !== undefined) return found;
      if (now() + PAUSE_MS >= until) {
        const detail = "no site accepts the writes of all of the transaction's buckets";
        return new KvError("bucket-read-only", detail);
      }
      this.missed();
      await sleep(PAUSE_MS, signal);
      signal?.throwIfAborted();
      this.#parts = [];
    }
  }
}
