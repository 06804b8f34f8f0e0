// The entry point of the bundle that contains the nodes. A test cluster's thread loads it, and so does `simulate`.
import { commandsOf, type SendCommand } from "./commands.ts";
import { MemoryCluster, type MemoryClusterOptions } from "./memory-cluster.ts";
import { REAL_SURROUNDINGS } from "./real-surroundings.ts";

export { runSeeded } from "./seeded/run-seeded.ts";

export function realTimeCluster(options: MemoryClusterOptions): SendCommand {
  return commandsOf(() => new MemoryCluster(options, REAL_SURROUNDINGS));
}
