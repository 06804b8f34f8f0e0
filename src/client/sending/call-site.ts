// Where a call's next attempt goes: to its bucket's site, once the client has chosen the cluster there.
import type { BucketSite, CallContext } from "./attempt.ts";
import type { Call } from "./call.ts";
import type { Retries } from "./retries.ts";

/** @returns undefined if the call must {@link awaitSite} */
export function readySite(
  first: CallContext,
  bucketSite: BucketSite | undefined,
): CallContext | undefined {
  bucketSite?.poll();
  const site = bucketSite ? bucketSite.current : first;
  return site?.cluster.isMade === true ? site : undefined;
}

/** @throws KvError if no site accepts the bucket's writes in time */
export async function awaitSite(
  { timeoutMs, signal }: Call<unknown>,
  first: CallContext,
  bucketSite: BucketSite | undefined,
  retries: Retries,
): Promise<CallContext> {
  const site = bucketSite ? (bucketSite.current ?? (await retries.awaitSite(bucketSite))) : first;
  if (!site.cluster.isMade) await site.cluster.wait(timeoutMs, signal);
  return site;
}
