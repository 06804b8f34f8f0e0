// The public types of the two kinds of test cluster.
import type { BucketSettings, KvClient } from "../client/client.ts";

export interface TestClusterOptions {
  /** How many nodes to start, from 1 to 9. They are named `n1`, `n2` and so on. Default: 3. */
  readonly nodes?: number | undefined;
  /** The buckets that exist after the start and after each reset, by name. The bucket `default` always exists. */
  readonly buckets?: Readonly<Record<string, BucketSettings>> | undefined;
  /**
   * With false, the nodes run no anti-entropy and collect no tombstones. Without hints too, a replica stays stale until
   * a request or `converge` repairs it. Default: true.
   */
  readonly antiEntropy?: boolean | undefined;
  /** With false, the nodes keep no hints for replicas that have missed a write. Default: the value of `antiEntropy`. */
  readonly hints?: boolean | undefined;
}

export interface SimulationOptions extends TestClusterOptions {
  /** Decides all that is random in the run. Default: the variable `QUORATE_SEED`, or else a random number. */
  readonly seed?: number | string | undefined;
  /** The virtual time after which a run that has not ended fails, without long sleeps. Default: 15 minutes. */
  readonly timeLimitMs?: number | undefined;
}

export interface LossOptions {
  /** The nodes whose traffic with clients is affected. Default: all. */
  readonly nodes?: readonly string[] | undefined;
  /** Affects only this many of the next requests for keys, batches or transactions. Default: all traffic, until `heal`. */
  readonly count?: number | undefined;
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
export interface Cluster {
  /** The URL of each node with which the cluster started. They never change. */
  readonly endpoints: readonly string[];
  /** The ids of the members, with those that are joining and without those that are leaving. */
  readonly nodes: readonly string[];
  /** A client of `endpoints`. */
  readonly client: KvClient;
  /** A client of only this node. It does not retry, so a call shows the node's first response. */
  clientOf(id: string): KvClient;
  /** The URL of a node, also of an added one. */
  endpointOf(id: string): string;
  /** Moves the nodes' clocks forward, so that TTLs and leases expire. The application's clock moves only in `simulate`. */
  advanceTime(ms: number): Promise<void>;
  /** Sets how far the node's wall clock is ahead of the cluster's time; if negative, behind it. */
  setClockOffset(id: string, ms: number): Promise<void>;
  /** Stops a node as a crash would. It keeps its data. */
  stopNode(id: string): Promise<void>;
  /** Stops these nodes at the same instant. They lose the writes that they have not synced to disk. */
  cutPower(...ids: readonly string[]): Promise<void>;
  /** Stops a node, and empties its disk. Once started again, it resyncs from the other replicas. */
  wipeNode(id: string): Promise<void>;
  /** Starts a stopped node again. */
  startNode(id: string): Promise<void>;
  /** Freezes a node, like SIGSTOP. Its connections stay open, and the requests of clients and peers wait. */
  pauseNode(id: string): Promise<void>;
  /** Lets a paused node continue, like SIGCONT. It then runs the requests that have waited. */
  resumeNode(id: string): Promise<void>;
  /** Starts a new node, and lets it join. The rebalance continues in the background. @returns the node's id */
  addNode(): Promise<string>;
  /** Decommissions a member. The rebalance continues in the background. */
  removeNode(id: string): Promise<void>;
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
  /** Silently drops requests on their way from clients to nodes. */
  loseRequests(options?: LossOptions): Promise<void>;
  /** Silently drops responses on their way to clients. The nodes still run the requests. */
  loseResponses(options?: LossOptions): Promise<void>;
  /** Ends all cuts, delays and losses, and waits until the nodes have reconnected. */
  heal(): Promise<void>;
  /**
   * Ends every fault, resets the connections that have lost something, and waits until all members serve and no resync
   * or rebalance is left. It keeps the data.
   */
  recover(): Promise<void>;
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
}

/** The cluster of a seeded run. It ends with the run, as do its clients. */
export interface SimulatedCluster extends Cluster {
  readonly seed: number | string;
}

/** A cluster in real time, on free ports of 127.0.0.1. */
export interface TestCluster extends Cluster, AsyncDisposable {
  /** Restores the state after the start: no keys, the configured nodes and buckets, no faults, and the real time. */
  reset(): Promise<void>;
  /** Closes its own clients and stops the cluster, so that the process can exit. */
  close(): Promise<void>;
}
