import { signal } from "@preact/signals";
import type { Bucket, BucketSettings, BucketList } from "../../../../client/calls/bucket-calls.ts";
import { sendRequest, requestJson } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { CHANGE_PARAMETERS } from "../plan/plan-requests.ts";
import { refreshPlan } from "../plan/current.ts";

/** The buckets that the user can access, with all their properties; undefined until the first response. */
export const bucketList = signal<BucketList | undefined>(undefined);
/** The error of the last refresh, if it failed. */
export const bucketsError = signal<unknown>(undefined);

export async function refreshBuckets(signal?: AbortSignal): Promise<void> {
  try {
    bucketList.value = await requestJson<BucketList>("v1/buckets", { signal: signal ?? null });
    bucketsError.value = undefined;
  } catch (error) {
    if (signal?.aborted !== true) bucketsError.value = error;
  }
}

/**
 * Creates or updates a bucket.
 *
 * @param isNew true: the bucket must not exist yet; false: it must exist
 */
export async function putBucket(
  name: string,
  properties: BucketSettings,
  isNew: boolean,
): Promise<void> {
  await requestJson<Bucket>(pathOf(name), {
    method: "PUT",
    headers: { "Content-Type": "application/json", [isNew ? "If-None-Match" : "If-Match"]: "*" },
    body: JSON.stringify(properties),
  });
  await refreshAll();
}

export async function removeBucket(name: string): Promise<void> {
  await sendRequest(pathOf(name), { method: "DELETE" });
  await refreshAll();
}

function pathOf(name: string): string {
  return `v1/buckets/${encodeURIComponent(name)}?${CHANGE_PARAMETERS}`;
}

async function refreshAll(): Promise<void> {
  await Promise.all([refreshBuckets(), refreshNodes(), refreshPlan()]);
}
