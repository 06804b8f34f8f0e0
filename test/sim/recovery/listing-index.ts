import { isIndexComplete, wrongRows } from "../../support/virtual/stored-rows.ts";
import type { World } from "../world/world.ts";

/** After all faults of a run, each member's listing index matches its records, unless it is still being built. */
export function checkListingIndex({ bitRot, liveness, now }: World): void {
  for (const { disk, id } of now.members) {
    if (!isIndexComplete(disk)) continue;
    const corrupted = bitRot.filter(({ member }) => member === id).map(({ key }) => key);
    for (const row of wrongRows(disk, corrupted))
      liveness.violation(id, [], () => `Its listing index is wrong for ${JSON.stringify(row)}.`);
  }
}
