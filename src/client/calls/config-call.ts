import { jsonObject, refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import type { Call } from "../sending/call.ts";

/** A call that reads or changes the cluster configuration. Such changes are idempotent. */
export type ConfigCall<T> = Pick<
  Call<T>,
  "method" | "target" | "bucket" | "headers" | "body" | "changes" | "interpret"
>;

/** @param field a required field, which distinguishes a node's response from another server's JSON */
export function interpretObject<T>(
  response: HttpResponse,
  field: string,
): { readonly value: T } | Refusal {
  const fields = response.status === 200 ? jsonObject(response.body) : undefined;
  if (fields?.has(field) !== true) return refusalOf(response);
  return { value: Object.fromEntries(fields) as unknown as T };
}
