import process from "node:process";
import { addressText, type Address } from "../../core/address.ts";
import type { ProcessView } from "../../ports/node-view.ts";
import type { StorageSpace } from "../../core/limits/free-space.ts";

/**
 * The facts about this process and its disk in a node's status report.
 *
 * @param space undefined on a node without a data directory, or if the disk could not be measured
 */
export function processView(
  listen: Address,
  space: StorageSpace | undefined,
  processes: Pick<ProcessView, "memoryBytes" | "workers">,
): ProcessView {
  return {
    address: addressText(listen),
    uptimeSeconds: Math.floor(process.uptime()),
    ...processes,
    diskFreeBytes: space?.freeBytes ?? null,
    diskSizeBytes: space?.totalBytes ?? null,
  };
}
