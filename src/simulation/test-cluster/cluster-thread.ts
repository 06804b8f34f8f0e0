import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { setImmediate } from "../../client/timer.ts";
import type { MemoryCluster, MemoryClusterOptions } from "./memory-cluster.ts";
import type { Command, Response } from "./worker.ts";

const WORKER_FILE = join(__dirname, "worker.cjs");

export function loadClient() {
  return import("../../client/client.ts");
}

/** Calls the methods of the `MemoryCluster` in worker.ts, one at a time. */
export class ClusterThread {
  readonly #worker: Worker;
  #last: Promise<unknown> = Promise.resolve();
  #pending: ((response: Response | Error) => void) | undefined;
  /** Why the thread has ended. */
  #ended: Error | undefined;

  constructor(workerData: MemoryClusterOptions) {
    // The flags and preloads of the test runner, such as its module hooks, would only slow the start.
    const options = { workerData, execArgv: [], env: {} };
    this.#worker = new Worker(WORKER_FILE, options)
      .on("message", (response: Response) => this.#pending?.(response))
      .on("error", (cause) => this.#end(new Error("the test cluster has crashed", { cause })));
  }

  run<Method extends keyof MemoryCluster>(
    method: Method,
    ...parameters: Parameters<MemoryCluster[Method]>
  ): Promise<Awaited<ReturnType<MemoryCluster[Method]>>> {
    const result = this.#last.then(() => this.#send({ method, parameters }));
    this.#last = result.catch(() => {});
    return result as Promise<Awaited<ReturnType<MemoryCluster[Method]>>>;
  }

  async close(): Promise<void> {
    this.#end(new Error("the test cluster is closed"));
    await this.#worker.terminate();
  }

  async #send(command: Command): Promise<unknown> {
    if (this.#ended !== undefined) throw this.#ended;
    const response = await new Promise<Response | Error>((resolve) => {
      this.#pending = resolve;
      this.#worker.postMessage(command);
    });
    if (response instanceof Error) throw response;
    if ("code" in response) throw new (await loadClient()).KvError(response.code, response.detail);
    // The response can overtake the end of a connection that the command has closed. A client must see that first, or
    // it would send the test's next request there. The second turn polls the sockets again.
    for (let turn = 0; turn < 2; turn++) await new Promise<void>(setImmediate);
    return response.result;
  }

  #end(reason: Error): void {
    this.#ended ??= reason;
    this.#pending?.(this.#ended);
  }
}
