import type {
  ConvergenceAction,
  MemberConvergence,
  RepairStatus,
} from "../../../core/convergence.ts";
import { queryMembers, type QueryMembersModules } from "../../cluster/peers/query-members.ts";
import type { LocalConvergence } from "./local-convergence.ts";

/**
 * Asks every member whether it has all writes of its peers, and with the action `repair` makes each start a repair
 * (`LocalConvergence`). A member that does not respond is listed as `unknown`. A coordinator-only node has no `local`.
 */
export async function collectConvergence(
  action: ConvergenceAction,
  timeoutMs: number | undefined,
  {
    local,
    ...modules
  }: QueryMembersModules & { readonly local?: Pick<LocalConvergence, "handle"> },
): Promise<RepairStatus> {
  const members = await queryMembers<MemberConvergence>(
    {
      request: { kind: "convergence", action },
      timeoutMs,
      own: local && (() => local.handle(action)),
      missing: (node, reason) => ({
        node,
        state: "unknown",
        reason,
        verifiedAgoMs: null,
        repair: null,
      }),
    },
    modules,
  );
  return { members };
}
