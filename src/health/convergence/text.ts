import type { MemberConvergence } from "../../core/convergence.ts";
import { durationText } from "../usage-text.ts";

/** The state and the time of the last verification as table cells; dashes if they are unknown. */
export function convergenceCells(member: MemberConvergence | undefined): readonly [string, string] {
  if (member === undefined) return ["-", "-"];
  const { state, verifiedAgoMs } = member;
  if (verifiedAgoMs !== null) return [state, `${durationText(verifiedAgoMs)} ago`];
  return [state, state === "unknown" ? "-" : "not since start"];
}

/** One sentence for each member that is not verified. */
export function convergenceReasons(members: readonly MemberConvergence[]): readonly string[] {
  return members.flatMap(({ node, reason }) => (reason === null ? [] : `${node}: ${reason}.`));
}
