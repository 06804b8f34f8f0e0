import { hasLeadingSlash, LeadingSlashes } from "../../core/buckets/leading-slashes.ts";
import { openClient } from "../open-client.ts";
import type { Output } from "../output/output.ts";
import type { EndpointFlags } from "../settings/global-flags.ts";

/** The warning is optional, so it must not delay the command for long. */
const LOOKUP_MS = 2_000;

/** Warns if the keys that a command has written share one partition key because of a leading slash. */
export class LeadingSlashWarning {
  readonly #buckets = new Map<string, LeadingSlashes>();

  add(bucket: string, key: Uint8Array): void {
    if (!hasLeadingSlash(key)) return;
    this.#buckets.getOrInsertComputed(bucket, () => new LeadingSlashes()).add(key);
  }

  async print(flags: EndpointFlags, output: Output, signal: AbortSignal): Promise<void> {
    if (this.#buckets.size === 0) return;
    await using client = await openClient(flags);
    // The writes have succeeded, whatever happens here. A proxy does not list buckets, but the nodes log the warning too.
    const list = await client.admin
      .buckets({ timeoutMs: LOOKUP_MS, signal })
      .catch(() => undefined);
    for (const { name, partitionSegments } of list?.buckets ?? []) {
      const warning = this.#buckets.get(name)?.warning(name, partitionSegments);
      if (warning !== undefined) await output.warn(warning);
    }
  }
}
