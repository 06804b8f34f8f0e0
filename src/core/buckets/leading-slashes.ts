import { copyBytes, utf8Text } from "../encoding/bytes.ts";
import { excerpt } from "../errors.ts";
import { partitionKeyOfPrefix } from "../partition-key.ts";

const SLASH = 0x2f;
/** How many keys it takes to trust their common prefix. Fewer may share one by chance. */
export const SAMPLE_MIN = 1_000;

export function hasLeadingSlash(key: Uint8Array): boolean {
  return key[0] === SLASH;
}

/**
 * Detects a common mistake with keys in the style of etcd, which puts all of them in one partition.
 *
 * In a bucket with `partitionSegments`, a key's first segments (its partition key) decide its partition. A leading
 * slash ends an empty first segment, which counts too. So with 2 segments, `/user/42/cart` has the partition key
 * `/user`, not `/user/42`. With 1 segment, its partition key is empty.
 *
 * Callers add the keys that are written to one bucket. If their common prefix contains a whole partition key, `warning`
 * reports it.
 */
export class LeadingSlashes {
  /** How many keys were added, not counting repetitions of the first one. */
  #count = 0;
  #firstLength = 0;
  /** Their longest common prefix. */
  #common: Uint8Array = Uint8Array.of(SLASH);

  /** @param key has a leading slash */
  add(key: Uint8Array): void {
    if (this.#count === 0) {
      this.#common = copyBytes(key);
      this.#firstLength = key.length;
      this.#count = 1;
      return;
    }
    const common = this.#common;
    let length = 1;
    while (length < common.length && common[length] === key[length]) length += 1;
    if (length < common.length) this.#common = common.subarray(0, length);
    // One key that is written 1,000 times says nothing about others.
    const repeatsFirst = length >= Math.max(this.#firstLength, key.length);
    if (!repeatsFirst) this.#count += 1;
  }

  /** @returns undefined unless the keys so far show that all such keys have one partition key */
  warning(bucket: string, partitionSegments: number | undefined): string | undefined {
    // With too few keys, only the slash is certain to be common. That is enough if the partition key has one segment.
    const common = this.#count < SAMPLE_MIN ? Uint8Array.of(SLASH) : this.#common;
    const shared = partitionKeyOfPrefix(common, partitionSegments);
    if (shared === undefined) return undefined;
    const what =
      shared.length === 0
        ? "all keys with a leading slash share the empty partition key"
        : `all keys with a leading slash that were just written share the partition key ${excerpt(utf8Text(shared) ?? "/…")}`;
    return (
      `in bucket '${bucket}', ${what}, so the same replicas store and serve them all. ` +
      `The slash ends an empty first segment, which counts towards partitionSegments=${partitionSegments}: ` +
      "omit the slash, or use a new bucket with one segment more"
    );
  }
}
