import { reserve, withdraw } from "./admission.ts";
import type { Attempt, BucketSite, CallContext } from "./attempt.ts";
import type { Call, Performed } from "./call.ts";
import type { Company } from "./call-order.ts";
import { awaitSite, readySite } from "./call-site.ts";
import { leadBatch } from "./coalesced-batch.ts";
import { Retries } from "./retries.ts";
import { attemptAlone, unsentFailure } from "./single-attempt.ts";
import { requeuedAt } from "./throttling.ts";

/**
 * Makes attempts until one succeeds or {@link Retries} gives up. Each finds its site, waits for capacity there, and is
 * sent in a batch or alone. Only the first may be in a batch.
 *
 * A step that need not wait is a plain function, because every queued call would pay for another promise.
 * @param bucketSite replaces `first` with the site of the call's bucket
 */
export async function perform<T>(
  call: Call<T>,
  first: CallContext,
  bucketSite?: BucketSite,
  { run, carried }: Company = {},
): Promise<Performed<T>> {
  const retries = new Retries(call, first, bucketSite);
  first.budget.earn();
  if (carried !== undefined) {
    const attempt = await carried;
    retries.useSite(attempt.context);
    const performed = retries.settle(attempt as Attempt<T>);
    if (performed !== undefined) return performed;
    await retries.pauseAfter(attempt);
  }
  for (;;) {
    const site =
      readySite(first, bucketSite) ?? (await awaitSite(call, first, bucketSite, retries));
    retries.useSite(site);

    const { tried, begunAt } = retries;
    const queuedAt = requeuedAt(retries, site);
    const leadsRun = run !== undefined && begunAt === undefined;
    let admission = await reserve(call, { tried, begunAt, leadsRun }, site);
    if (bucketSite && bucketSite.current !== site && withdraw(admission, site)) continue;
    if (typeof admission === "string") throw unsentFailure(call, admission, site, retries);
    if (leadsRun && admission.kind === "single") admission = run.board(admission, site);

    let attempt: Attempt<T>;
    if (admission.kind === "coalesced") attempt = admission;
    else if (admission.kind === "batch") attempt = await leadBatch(call, admission, site, retries);
    else attempt = await attemptAlone(call, { reservation: admission, queuedAt }, site, retries);

    const performed = retries.settle(attempt);
    if (performed !== undefined) return performed;
    await retries.pauseAfter(attempt);
  }
}
