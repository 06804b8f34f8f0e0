import { signal } from "@preact/signals";
import type { Bucket, BucketList } from "../../../../client/calls/bucket-calls.ts";
import { requestJson } from "../../../parts/request.ts";

/** Those that the user may use; undefined: no node has told yet. */
export const buckets = signal<readonly Bucket[] | undefined>(undefined);
/** Why they are not known, or not anew. */
export const bucketsError = signal<unknown>(undefined);

export async function refreshBuckets(): Promise<void> {
  try {
    buckets.value = (await requestJson<BucketList>("v1/buckets")).buckets;
    bucketsError.value = undefined;
  } catch (error) {
    bucketsError.value = error;
  }
}
