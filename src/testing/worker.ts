// The thread of a test cluster. Here the nodes are out of reach of a test framework's fake timers and module loader.
import { parentPort, workerData } from "node:worker_threads";
import type { Command } from "./commands.ts";
import type { MemoryClusterOptions } from "./memory-cluster.ts";
import { realTimeCluster } from "./nodes.ts";

const execute = realTimeCluster(workerData as MemoryClusterOptions);

parentPort?.on("message", (command: Command) => {
  void execute(command).then((response) => parentPort?.postMessage(response));
});
