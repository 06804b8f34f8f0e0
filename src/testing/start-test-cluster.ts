import { clusterOptionsOf } from "./arguments.ts";
import type { TestCluster, TestClusterOptions } from "./cluster-api.ts";
import { ClusterHandle } from "./cluster-handle.ts";
import { ClusterThread } from "./cluster-thread.ts";

/** Starts a cluster for an application's tests, on free ports of 127.0.0.1. */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const thread = new ClusterThread(clusterOptionsOf(options));
  try {
    // The client loads while the thread starts.
    const client = await import("../client/client.ts");
    const handle = new ClusterHandle((command) => thread.send(command), client);
    const close = async (): Promise<void> => {
      // A client waits for its calls and releases its locks, which a fault would drag out.
      await handle.run("endFaults").catch(() => {});
      await handle.closeClients();
      await thread.close();
    };
    const reset = handle.withoutArguments("reset");
    return Object.assign(await handle.open(), { reset, close, [Symbol.asyncDispose]: close });
  } catch (error) {
    await thread.close();
    throw error;
  }
}
