// The entry point of `quorate/testing`. It is bundled as CommonJS, next to the bundle of worker.ts.
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { shown } from "../../client/arguments.ts";
import type { BucketSettings, KvClient } from "../../client/client.ts";
import type { Command, Response } from "./worker.ts";

const WORKER_FILE = join(__dirname, "worker.cjs");
const NODES_MAX = 9;
/** Ten years. HLC timestamps overflow in the next century. */
const ADVANCE_MS_MAX = 3_650 * 86_400_000;

export interface TestClusterOptions {
  /** How many nodes to start, from 1 to 9. They are named `n1`, `n2` and so on. Default: 3. */
  readonly nodes?: number | undefined;
  /** The buckets that exist after the start and after each reset, by name. The bucket `default` always exists. */
  readonly buckets?: Readonly<Record<string, BucketSettings>> | undefined;
}

/** A real cluster inside this process, on memory storage. Calls of its methods run one after the other. */
export interface TestCluster extends AsyncDisposable {
  /** The URL of each node. They never change. */
  readonly endpoints: readonly string[];
  /** A client of all nodes, which `close` closes. */
  readonly client: KvClient;
  /** Restores the state after the start: no keys, the configured buckets, all nodes running, and the real time. */
  reset(): Promise<void>;
  /** Moves the clocks of all nodes forward, so that TTLs and leases expire. The application's clock does not move. */
  advanceTime(ms: number): Promise<void>;
  /** Stops a node as a crash would. It keeps its data. */
  stopNode(id: string): Promise<void>;
  /** Starts a stopped node again. */
  startNode(id: string): Promise<void>;
  /** Closes the client and stops the cluster, so that the process can exit. */
  close(): Promise<void>;
}

/** Starts a cluster for an application's tests, on free ports of 127.0.0.1. */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const thread = new ClusterThread(checked(options));
  const run = async (command: Command): Promise<void> => void (await thread.run(command));
  let endpoints: readonly string[];
  let client: KvClient;
  try {
    // The client loads while the thread starts.
    const [opened, loaded] = await Promise.all([thread.run({ method: "open" }), loadClient()]);
    endpoints = opened as readonly string[];
    client = new loaded.KvClient({ endpoints });
  } catch (error) {
    await thread.close();
    throw error;
  }
  const close = async (): Promise<void> => {
    await client.close();
    await thread.close();
  };
  return {
    endpoints: [...endpoints],
    client,
    reset: () => run({ method: "reset" }),
    async advanceTime(ms) {
      if (typeof ms !== "number" || !(ms >= 0 && ms <= ADVANCE_MS_MAX))
        throw new TypeError(`advanceTime takes 0 to ${ADVANCE_MS_MAX} ms, not ${shown(ms)}`);
      await run({ method: "advanceTime", argument: ms });
    },
    stopNode: (id) => run({ method: "stopNode", argument: String(id) }),
    startNode: (id) => run({ method: "startNode", argument: String(id) }),
    close,
    [Symbol.asyncDispose]: close,
  };
}

function loadClient() {
  return import("../../client/client.ts");
}

function checked({ nodes = 3, buckets = {}, ...rest }: TestClusterOptions): object {
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined)
    throw new TypeError(`a test cluster has the options nodes and buckets, not ${shown(unknown)}`);
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw new TypeError(`the option nodes takes 1 to ${NODES_MAX}, not ${shown(nodes)}`);
  if (typeof buckets !== "object" || buckets === null || Array.isArray(buckets))
    throw new TypeError('the option buckets takes an object such as { shop: { mode: "strong" } }');
  return { nodes, buckets: JSON.parse(JSON.stringify(buckets)) };
}

/** Sends commands to worker.ts, one at a time. */
class ClusterThread {
  readonly #worker: Worker;
  #last: Promise<unknown> = Promise.resolve();
  #pending: ((response: Response | Error) => void) | undefined;
  /** Why the thread has ended. */
  #ended: Error | undefined;

  constructor(workerData: object) {
    // The flags and preloads of the test runner, such as its module hooks, would only slow the start.
    const options = { workerData, execArgv: [], env: {} };
    this.#worker = new Worker(WORKER_FILE, options)
      .on("message", (response: Response) => this.#pending?.(response))
      .on("error", (cause) => this.#end(new Error("the test cluster has crashed", { cause })));
  }

  run(command: Command): Promise<unknown> {
    const result = this.#last.then(() => this.#send(command));
    this.#last = result.catch(() => {});
    return result;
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
    return response.result;
  }

  #end(reason: Error): void {
    this.#ended ??= reason;
    this.#pending?.(this.#ended);
  }
}
