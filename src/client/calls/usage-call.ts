import type { ClusterUsage } from "../../core/usage/cluster-usage.ts";
import type { HttpResponse, Refusal } from "../responses/response.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";

export const SHOW_USAGE: ConfigCall<ClusterUsage> = {
  method: "GET",
  target: "/v1/usage",
  headers: {},
  body: undefined,
  interpret: interpretUsage,
};

export function interpretUsage(response: HttpResponse): { readonly value: ClusterUsage } | Refusal {
  return interpretObject(response, "partial");
}
