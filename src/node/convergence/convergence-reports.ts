import type { ConvergenceAction, MemberConvergence, RepairStatus } from "../../core/convergence.ts";
import { queryMembers, type QueryMembersModules } from "../peers/query-members.ts";
import type { LocalConvergence } from "./local-convergence.ts";

/** Sends the action to all members, and collects their states. A coordinator-only node has no `local`. */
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
