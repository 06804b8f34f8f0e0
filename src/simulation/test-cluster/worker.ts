// The thread of a test cluster. Here the nodes are out of reach of a test framework's fake timers and module loader.
import { parentPort, workerData } from "node:worker_threads";
import { KvError, messageOf, type ErrorCode } from "../../core/errors.ts";
import { MemoryCluster, type MemoryClusterOptions } from "./memory-cluster.ts";

export interface Command {
  readonly method: keyof MemoryCluster;
  readonly parameters: readonly unknown[];
}

export type Response =
  | { readonly result: unknown }
  | { readonly code: ErrorCode; readonly detail: string };

let cluster: MemoryCluster | undefined;

async function execute({ method, parameters }: Command): Promise<Response> {
  try {
    cluster ??= new MemoryCluster(workerData as MemoryClusterOptions);
    return { result: await Reflect.apply(cluster[method], cluster, parameters) };
  } catch (error) {
    return { code: error instanceof KvError ? error.code : "internal", detail: messageOf(error) };
  }
}

parentPort?.on("message", (command: Command) => {
  void execute(command).then((response) => parentPort?.postMessage(response));
});
