import { signal } from "@preact/signals";
import type { Bucket, BucketGiven, BucketList } from "../../../../client/calls/bucket-calls.ts";
import { sendRequest, requestJson } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { CHANGE_PARAMETERS } from "../plan/plan-requests.ts";
import { refreshPlan } from "../plan/current.ts";

/** All buckets that the user may use, with all their properties; undefined: nobody has said yet. */
export const bucketList = signal<BucketList | undefined>(undefined);
/** Why there is no newer list. */
export const bucketsError = signal<unknown>(undefined);

export async function refreshBuckets(signal?: AbortSignal): Promise<void> {
  try {
    bucketList.value = await requestJson<BucketList>("v1/buckets", { signal: signal ?? null });
    bucketsError.value = undefined;
  } catch (error) {
    if (signal?.aborted !== true) bucketsError.value = error;
  }
}

/** @param isNew it must not exist yet; otherwise it must */
export async function putBucket(name: string, given: BucketGiven, isNew: boolean): Promise<void> {
  await requestJson<Bucket>(pathOf(name), {
    method: "PUT",
    headers: { "Content-Type": "application/json", [isNew ? "If-None-Match" : "If-Match"]: "*" },
    body: JSON.stringify(given),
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
