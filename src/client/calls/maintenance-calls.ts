// The calls behind `kv repair`, `kv compact` and the sizes of buckets. `Admin` performs them.
import type { CompactionStatus } from "../../core/compaction.ts";
import type { RepairStatus } from "../../core/convergence.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { jsonObject, refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";
import type { ClusterUsage } from "../../core/usage/cluster-usage.ts";

export const SHOW_USAGE: ConfigCall<ClusterUsage> = {
  method: "GET",
  target: "/v1/usage",
  headers: {},
  body: undefined,
  interpret: interpretUsage,
};

export const SHOW_REPAIR: ConfigCall<RepairStatus> = {
  method: "GET",
  target: "/v1/repair",
  headers: {},
  body: undefined,
  interpret: interpretRepairStatus,
};

export const START_REPAIR: ConfigCall<RepairStatus> = { ...SHOW_REPAIR, method: "POST" };

export function interpretRepairStatus(
  response: HttpResponse,
): { readonly value: RepairStatus } | Refusal {
  return hasMembersWith("repair", response)
    ? interpretObject(response, "members")
    : refusalOf(response);
}

export const SHOW_COMPACTION: ConfigCall<CompactionStatus> = {
  ...SHOW_REPAIR,
  target: "/v1/compaction",
  interpret: (response) =>
    hasMembersWith("compaction", response)
      ? interpretObject(response, "members")
      : refusalOf(response),
};

export const START_COMPACTION: ConfigCall<CompactionStatus> = {
  ...SHOW_COMPACTION,
  method: "POST",
};

/** Other routes also return `members`, and an empty list would pass for a success. */
function hasMembersWith(field: string, response: HttpResponse): boolean {
  const members = jsonObject(response.body)?.get("members");
  return Array.isArray(members) && fieldsOf(members[0])?.has(field) === true;
}

function interpretUsage(response: HttpResponse): { readonly value: ClusterUsage } | Refusal {
  return interpretObject(response, "partial");
}
