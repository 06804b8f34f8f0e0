import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { checkWritable } from "../../core/mirror/mirror.ts";
import type { SentRequest } from "../../ports/operations.ts";
import type { Operation, RoutedKey } from "./operation.ts";
import type { ReusedNames } from "./reused-names.ts";

// What admission checks before a write starts. The errors say `not-applied`, which it corrects for a retry.

export interface WriteGuardModules {
  readonly reusedNames: Pick<ReusedNames, "isDelayed" | "awaitClientClose">;
}

type Keys = readonly Pick<RoutedKey, "item">[];

/**
 * Waits until a client's close would have been read. The keys came in one request, so one wait serves them all.
 *
 * @returns undefined if a close would not stop this request
 */
export function awaitClientClose(
  { arrival }: SentRequest,
  keys: Keys,
  { reusedNames }: WriteGuardModules,
): Promise<unknown> | undefined {
  const forDelay = arrival?.awaitClose?.();
  for (const { item } of keys) {
    const forName = reusedNames.awaitClientClose(item);
    if (forName !== undefined) return Promise.all([forDelay, forName]);
  }
  return forDelay;
}

/**
 * Drops a write whose client gave up or lost access while it waited. Call this after the last wait before it starts.
 *
 * Suppose that a PUT waits at n1, which is frozen. Its client times out, repeats it through n2, and later deletes the
 * key. If n1 then ran the PUT, the key would be back. A write id does not prevent that: a stock HTTP library sends
 * none, and a proxy gives each of its retries a new one.
 *
 * @throws KvError `write-unavailable`, which only a client that has half-closed its connection can still read
 */
export function checkNotAbandoned({ arrival }: Pick<SentRequest, "arrival">): void {
  const denial = arrival?.denial?.();
  if (denial !== undefined) throw denial;
  if (arrival?.isAbandoned !== true) return;
  const detail =
    "the request was dropped because its client has closed the connection, and it may have waited through a recent stall of this node; retry, and keep the connection open until the response arrives";
  throw new KvError("write-unavailable", detail, { outcome: "not-applied" });
}

/**
 * Also for a key that a transaction only checks: in a read-only mirror, the source's writes would ignore its lock.
 *
 * @throws KvError `bucket-read-only`, `value-too-large`
 */
export function checkBuckets(
  { op }: Operation,
  keys: readonly RoutedKey[],
  config: ClusterConfig,
): void {
  keys.forEach(({ item: { bucket, content }, target }, at) => {
    checkWritable(config, bucket, "not-applied");
    const bytes = content?.value.length ?? 0;
    const { valueBytesMax } = target.properties;
    if (bytes <= valueBytesMax) return;
    const detail =
      op === "transaction"
        ? `the value of operation ${at} has ${bytes} bytes, but bucket '${bucket}' allows ${valueBytesMax}`
        : `the value has ${bytes} bytes, but the bucket allows ${valueBytesMax}`;
    throw new KvError("value-too-large", detail);
  });
}

/**
 * Refuses a write that was held up, for example in the socket of a paused node, while its bucket was removed and
 * created again. It would put an old value into the new bucket.
 *
 * @throws KvError `starting-or-draining`, only because that code makes the client try another node
 */
export function checkNotDelayed(keys: Keys, { reusedNames }: WriteGuardModules): void {
  for (const { item } of keys) {
    if (!reusedNames.isDelayed(item)) continue;
    const detail = `this request may have been sent before the bucket '${item.bucket}' was created, and meant for a removed one; retry`;
    throw new KvError("starting-or-draining", detail, { reason: "paused", outcome: "not-applied" });
  }
}
