import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { setImmediate } from "../client/timer.ts";
import type { Command, Response } from "./commands.ts";
import type { MemoryClusterOptions } from "./memory-cluster.ts";

/** The thread that runs worker.ts. It takes one command at a time. */
export class ClusterThread {
  readonly #worker: Worker;
  #pending: ((response: Response | Error) => void) | undefined;
  /** Why the thread has ended. */
  #ended: Error | undefined;

  constructor(workerData: MemoryClusterOptions) {
    // The flags and preloads of the test runner, such as its module hooks, would only slow the start.
    const options = { workerData, execArgv: [], env: {} };
    this.#worker = new Worker(join(__dirname, "worker.cjs"), options)
      .on("message", (response: Response) => this.#pending?.(response))
      .on("error", (cause) => this.#end(new Error("the test cluster has crashed", { cause })));
  }

  async close(): Promise<void> {
    this.#end(new Error("the test cluster is closed"));
    await this.#worker.terminate();
  }

  async send(command: Command): Promise<Response> {
    if (this.#ended !== undefined) throw this.#ended;
    const response = await new Promise<Response | Error>((resolve) => {
      this.#pending = resolve;
      this.#worker.postMessage(command);
    });
    if (response instanceof Error) throw response;
    // The response can overtake the end of a connection that the command has closed. A client must see that first, or
    // it would send the test's next request there. The second turn polls the sockets again.
    for (let turn = 0; turn < 2; turn++) await new Promise<void>(setImmediate);
    return response;
  }

  #end(reason: Error): void {
    this.#ended ??= reason;
    this.#pending?.(this.#ended);
  }
}
