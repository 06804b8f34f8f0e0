import { wrongTrees } from "../../support/virtual/stored-trees.ts";
import type { World } from "../world/world.ts";

/** After all faults of a run, each member's stored Merkle trees match its records or are marked as stale. */
export async function checkTrees({ liveness, now, scenario }: World): Promise<void> {
  // Bit rot changes records without a commit, and a run ends before the scrub checks the trees.
  if (scenario.faults.includes("bit-rot")) return;
  for (const { disk, id, isFormer } of now.members) {
    if (isFormer) continue;
    for (const tree of await wrongTrees(disk)) {
      liveness.violation(id, [], () => `Its Merkle tree ${tree} does not match its records.`);
    }
  }
}
