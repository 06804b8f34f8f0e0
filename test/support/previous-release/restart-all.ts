import type { Program } from "../../../src/simulation/machine.ts";
import type { VirtualCluster } from "../virtual/virtual-cluster.ts";

/** Stops all nodes, and then starts them on `program`. Releases that are not consecutive cannot run in one cluster. */
export async function restartAllOn(cluster: VirtualCluster, program: Program): Promise<void> {
  for (const node of cluster.nodes) {
    await cluster.run(node.stop());
    node.program = program;
  }
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.untilConnected();
  await cluster.untilInSync();
}
