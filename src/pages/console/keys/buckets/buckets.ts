import { signal } from "@preact/signals";
import type { Bucket, BucketList } from "../../../../client/calls/bucket-calls.ts";
import { requestJson } from "../../../parts/request.ts";

/** The buckets that the user can access; undefined until the first response. */
export const buckets = signal<readonly Bucket[] | undefined>(undefined);
/** The error of the last refresh, if it failed. */
export const bucketsError = signal<unknown>(undefined);

export async function refreshBuckets(): Promise<void> {
  try {
    buckets.value = (await requestJson<BucketList>("v1/buckets")).buckets;
    bucketsError.value = undefined;
  } catch (error) {
    bucketsError.value = error;
  }
}
