import type { RepairStatus } from "../../core/convergence.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { jsonObject, refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";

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
  // Other routes also return `members`, and an empty list would pass for a successful repair.
  const members = jsonObject(response.body)?.get("members");
  const isValid = Array.isArray(members) && fieldsOf(members[0])?.has("repair") === true;
  return isValid ? interpretObject(response, "members") : refusalOf(response);
}
