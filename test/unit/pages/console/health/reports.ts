import type { NodeReport } from "../../../../../src/pages/console/node/nodes-response.ts";
import { statusOf } from "../../../../support/processes/cluster-status.ts";

export function ready(node: string, fields: Parameters<typeof statusOf>[1] = {}): NodeReport {
  return { node, state: "ready", reason: null, status: statusOf(node, fields), traffic: null };
}

export const DOWN: NodeReport = {
  node: "n3",
  state: "unreachable",
  reason: "refused",
  status: null,
  traffic: null,
};
