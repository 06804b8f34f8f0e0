import { jsonObject, refusalOf } from "../responses/response.ts";
import type { HttpResponse, Refusal } from "../responses/response.ts";
import type { Call } from "../sending/attempts.ts";

/** A call about buckets or members. A change that is repeated is made once. */
export type ConfigCall<T> = Pick<
  Call<T>,
  "method" | "target" | "headers" | "body" | "changes" | "interpret"
>;

/** @param field a field that the object must have, because other servers may answer with JSON too */
export function interpretObject<T>(
  answer: HttpResponse,
  field: string,
): { readonly value: T } | Refusal {
  const fields = answer.status === 200 ? jsonObject(answer.body) : undefined;
  if (fields?.has(field) !== true) return refusalOf(answer);
  return { value: Object.fromEntries(fields) as unknown as T };
}
