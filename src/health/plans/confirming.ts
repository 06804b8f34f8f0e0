import type { PlanRequest } from "../../client/calls/plan-calls.ts";
import type { Problem } from "../report.ts";

/**
 * What the operator must confirm before a plan is applied: a removal is hard to undo, and a member that is removed as
 * dead can never rejoin.
 *
 * @returns undefined if no confirmation is needed
 */
export function toConfirm({
  dead = [],
  leave = [],
}: Pick<PlanRequest, "dead" | "leave">): Problem | undefined {
  if (dead.length + leave.length === 0) return undefined;
  const what = [
    ...(leave.length > 0 ? [`removes ${leave.join(", ")} from the cluster`] : []),
    ...(dead.length > 0
      ? [
          `removes ${dead.join(", ")} as dead, never to rejoin with ${dead.length === 1 ? "its" : "their"} data`,
        ]
      : []),
  ];
  return {
    what: `this ${what.join(", and ")}`,
    advice:
      dead.length > 0
        ? `Make sure that ${dead.length === 1 ? "this node is" : "these nodes are"} permanently stopped.`
        : "",
  };
}
