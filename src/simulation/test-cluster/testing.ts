// The entry point of `quorate/testing`. It is bundled as CommonJS, next to the bundle of worker.ts.
import { Buffer } from "node:buffer";
import { checkNames, isTextOrBytes, shown } from "../../client/arguments.ts";
import type { BucketSettings, KvClient } from "../../client/client.ts";
import { ClusterThread, loadClient } from "./cluster-thread.ts";
import type { MemoryClusterOptions } from "./memory-cluster.ts";

const NODES_MAX = 9;
/** Ten years. HLC timestamps overflow in the next century. */
const MS_MAX = 3_650 * 86_400_000;
const ENCODINGS = ["utf8", "hex", "base64"];

export interface TestClusterOptions {
  /** How many nodes to start, from 1 to 9. They are named `n1`, `n2` and so on. Default: 3. */
  readonly nodes?: number | undefined;
  /** The buckets that exist after the start and after each reset, by name. The bucket `default` always exists. */
  readonly buckets?: Readonly<Record<string, BucketSettings>> | undefined;
  /**
   * With false, the nodes keep no hints and run no anti-entropy, so a replica stays stale until a request or `converge`
   * repairs it. They collect no tombstones either. Default: true.
   */
  readonly antiEntropy?: boolean | undefined;
}

export interface ReplicasOptions {
  /** Default: `default`. */
  readonly bucket?: string | undefined;
  /** How values become strings. Default: `utf8`. */
  readonly encoding?: "utf8" | "hex" | "base64" | undefined;
}

/**
 * A real cluster inside this process, on memory storage. Calls of its methods run one after the other, and each has
 * taken effect when its promise resolves. Link faults affect only the traffic between nodes.
 */
export interface TestCluster extends AsyncDisposable {
  /** The URL of each node. They never change. */
  readonly endpoints: readonly string[];
  /** A client of all nodes, which `close` closes. */
  readonly client: KvClient;
  /** A client of only this node, which `close` closes. It does not retry, so a call shows the node's first response. */
  clientOf(id: string): KvClient;
  /** Restores the state after the start: no keys, the configured buckets, no faults, and the real time. */
  reset(): Promise<void>;
  /** Moves the clocks of all nodes forward, so that TTLs and leases expire. The application's clock does not move. */
  advanceTime(ms: number): Promise<void>;
  /** Sets how far the node's wall clock is ahead of the cluster's time; if negative, behind it. */
  setClockOffset(id: string, ms: number): Promise<void>;
  /** Stops a node as a crash would. It keeps its data. */
  stopNode(id: string): Promise<void>;
  /** Starts a stopped node again. */
  startNode(id: string): Promise<void>;
  /** Freezes a node, like SIGSTOP. Its connections stay open, and the requests of clients and peers wait. */
  pauseNode(id: string): Promise<void>;
  /** Lets a paused node continue, like SIGCONT. It then runs the requests that have waited. */
  resumeNode(id: string): Promise<void>;
  /**
   * Splits the network, and replaces any earlier cuts. Two nodes reach each other only if they share a group. The nodes
   * that you do not name form one more group.
   */
  partition(...groups: readonly (readonly string[])[]): Promise<void>;
  /** Cuts the links between this node and all others. Earlier cuts stay. */
  isolate(id: string): Promise<void>;
  /** Cuts one direction of a link: `from` cannot send requests to `to`, but still responds to it. Earlier cuts stay. */
  cut(from: string, to: string): Promise<void>;
  /** Delays every message from `from` to `to`, both requests and responses. 0 ends the delay. */
  delay(from: string, to: string, ms: number): Promise<void>;
  /** Ends all cuts and delays, and waits until the nodes have reconnected. */
  heal(): Promise<void>;
  /** Runs anti-entropy until all replicas agree. It needs a healed network, all nodes running, and safe clocks. */
  converge(): Promise<void>;
  /**
   * What each replica of the key has on its disk, by node id: no value, one, or sorted siblings. `null` is a tombstone.
   * It repairs nothing, and also shows stopped, paused and isolated nodes.
   */
  replicas(
    key: string | Uint8Array,
    options?: ReplicasOptions,
  ): Promise<Record<string, (string | null)[]>>;
  /** Closes the clients and stops the cluster, so that the process can exit. */
  close(): Promise<void>;
}

/** Starts a cluster for an application's tests, on free ports of 127.0.0.1. */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const thread = new ClusterThread(checked(options));
  try {
    // The client loads while the thread starts.
    const [urls, loaded] = await Promise.all([thread.run("open"), loadClient()]);
    return testClusterOf(thread, urls, loaded.KvClient);
  } catch (error) {
    await thread.close();
    throw error;
  }
}

function testClusterOf(
  thread: ClusterThread,
  urls: ReadonlyMap<string, string>,
  Client: typeof KvClient,
): TestCluster {
  const client = new Client({ endpoints: [...urls.values()] });
  const nodeClients = new Map(
    [...urls].map(([id, url]) => [id, new Client({ endpoints: [url], attemptsMax: 1 })]),
  );
  const close = async (): Promise<void> => {
    // A client waits for its calls and releases its locks, which a fault would drag out.
    await thread.run("endFaults").catch(() => {});
    await Promise.all([client, ...nodeClients.values()].map((each) => each.close()));
    await thread.close();
  };
  return {
    endpoints: [...urls.values()],
    client,
    clientOf(id) {
      const found = nodeClients.get(idOf("clientOf", id));
      if (found !== undefined) return found;
      throw new TypeError(`there is no node '${id}'; the nodes are ${[...urls.keys()].join(", ")}`);
    },
    reset: () => thread.run("reset"),
    advanceTime: async (ms) => thread.run("advanceTime", msOf("advanceTime", ms)),
    setClockOffset: async (id, ms) =>
      thread.run("setClockOffset", idOf("setClockOffset", id), msOf("setClockOffset", ms, -MS_MAX)),
    stopNode: (id) => thread.run("stopNode", String(id)),
    startNode: (id) => thread.run("startNode", String(id)),
    pauseNode: async (id) => thread.run("pauseNode", idOf("pauseNode", id)),
    resumeNode: async (id) => thread.run("resumeNode", idOf("resumeNode", id)),
    partition: async (...groups) => thread.run("partition", groupsOf(groups)),
    async isolate(id, ...others: unknown[]) {
      if (others.some((other) => typeof other === "string"))
        throw new TypeError("isolate takes one node; use partition to cut off a group");
      await thread.run("isolate", idOf("isolate", id));
    },
    cut: async (from, to) => thread.run("cut", idOf("cut", from), idOf("cut", to)),
    delay: async (from, to, ms) =>
      thread.run("delay", idOf("delay", from), idOf("delay", to), msOf("delay", ms)),
    async heal(...given: unknown[]) {
      // Other arguments are ignored, because a test hook passes its context.
      if (given.some((each) => typeof each === "string" || Array.isArray(each)))
        throw new TypeError("heal takes no nodes: it heals all links");
      await thread.run("heal");
    },
    converge: () => thread.run("converge"),
    replicas: (key, options = {}) => replicasOf(thread, key, options),
    close,
    [Symbol.asyncDispose]: close,
  };
}

async function replicasOf(
  thread: ClusterThread,
  key: string | Uint8Array,
  options: ReplicasOptions,
): Promise<Record<string, (string | null)[]>> {
  if (!isTextOrBytes(key)) throw new TypeError(`a key is a string or bytes, not ${shown(key)}`);
  checkNames(options, ["bucket", "encoding"]);
  const { bucket = "default", encoding = "utf8" } = options;
  if (!ENCODINGS.includes(encoding))
    throw new TypeError(
      `the option encoding takes ${ENCODINGS.join(", ")}, not ${shown(encoding)}`,
    );
  const stored = await thread.run("replicas", String(bucket), Buffer.from(key));
  // Built in this realm, because the strict comparisons of Jest check prototypes.
  const replicas: Record<string, (string | null)[]> = {};
  for (const [id, values] of stored)
    replicas[id] = Array.from(values, (value) => value && Buffer.from(value).toString(encoding));
  return replicas;
}

function checked(options: TestClusterOptions): MemoryClusterOptions {
  const { nodes = 3, buckets = {}, antiEntropy = true, ...rest } = options;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) {
    throw new TypeError(
      `a test cluster has the options nodes and buckets, and the switch antiEntropy, not ${shown(unknown)}`,
    );
  }
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw new TypeError(`the option nodes takes 1 to ${NODES_MAX}, not ${shown(nodes)}`);
  if (typeof buckets !== "object" || buckets === null || Array.isArray(buckets))
    throw new TypeError('the option buckets takes an object such as { shop: { mode: "strong" } }');
  if (typeof antiEntropy !== "boolean")
    throw new TypeError(`the option antiEntropy takes true or false, not ${shown(antiEntropy)}`);
  return { nodes, antiEntropy, buckets: JSON.parse(JSON.stringify(buckets)) };
}

function idOf(method: string, id: unknown): string {
  if (typeof id === "string") return id;
  throw new TypeError(`${method} takes a node id such as "n1", not ${shown(id)}`);
}

function msOf(method: string, ms: unknown, min = 0): number {
  if (typeof ms === "number" && ms >= min && ms <= MS_MAX) return ms;
  throw new TypeError(`${method} takes ${min} to ${MS_MAX} ms, not ${shown(ms)}`);
}

function groupsOf(groups: readonly unknown[]): readonly (readonly string[])[] {
  const isGroup = (group: unknown): group is string[] =>
    Array.isArray(group) && group.every((id) => typeof id === "string");
  if (groups.length > 0 && groups.every(isGroup)) return groups.map((group) => [...group]);
  throw new TypeError(
    'partition takes an array for each group, as in partition(["n1"], ["n2", "n3"])',
  );
}
