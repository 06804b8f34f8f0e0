import type { RepairStatus } from "../../core/convergence.ts";
import { convergenceCells, convergenceReasons } from "../../health/convergence/text.ts";
import type { Output } from "../output/output.ts";

/** Prints which members are behind, and when each was last verified. */
export async function printConvergence(output: Output, { members }: RepairStatus): Promise<void> {
  await output.table(
    ["REPLICA", "DATA", "LAST VERIFIED"],
    members.map((member) => [member.node, ...convergenceCells(member)]),
  );
  for (const reason of convergenceReasons(members)) await output.data(`${output.plain(reason)}\n`);
}
