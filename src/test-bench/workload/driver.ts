import type { Transactional } from "./transactional.ts";
import type { BucketSettings, Versioned } from "./versioned.ts";

/**
 * What the test bench needs from a store. A driver module's default export is a `Driver`.
 *
 * A call that throws has an unknown outcome, unless the error has `outcome: "not-applied"`. Its `code` names the error
 * in the history. The bench enforces the timeout itself. A driver must never retry a write, because the write could then
 * take effect twice.
 */
export interface Driver {
  readonly name: string;
  /** The names that `--driver-option NAME=VALUE` accepts, each with its help text. */
  readonly options?: Readonly<Record<string, string>>;
  open(target: Target): Promise<Store>;
}

export interface Target {
  readonly endpoints: readonly string[];
  /** A scratch bucket or key prefix that is unique to this run. */
  readonly namespace: string;
  readonly workload: string;
  readonly timeoutMs: number;
  readonly options: Readonly<Record<string, string>>;
}

export interface Store {
  /** One per endpoint. Several clients use each of them concurrently. */
  readonly connections: readonly Connection[];
  /** Quorate only. Any other store is held to linearizability. */
  readonly bucket?: BucketSettings | undefined;
  /** Quorate only. Overloads the store. @returns a function that ends this, and describes the result */
  flood?(): () => string;
  /**
   * Whether the store itself shows that one of these nodes is dead, paused or partitioned now. With it, a run passes only
   * if each fault was seen to hit.
   * @param nodes as the nemesis names them
   */
  isDisrupted?(nodes: readonly string[]): Promise<boolean>;
  /** Quorate only. */
  readonly inspector?: Inspector | undefined;
  /** Removes the namespace, and nothing else. */
  cleanUp(): Promise<void>;
  close(): Promise<void>;
}

/** What the nodes report about themselves. */
export interface Inspector {
  /** Whether, within a time limit, no join is in progress and all nodes are ready, connected and in sync. */
  isHealthy(withinMs?: number): Promise<boolean>;
  /** Verifies every record on every disk. @returns whether the corrupt ones were repaired within a time limit */
  verifyAndRepair(keys: Iterable<string>): Promise<boolean>;
  /** The largest difference between two nodes' clocks. */
  clockSkewMs(): Promise<number>;
  /** The pids of the ready workers of each node that responds; undefined for a node that runs without workers. */
  workers(): Promise<ReadonlyMap<string, readonly number[] | undefined>>;
}

export interface Entry {
  readonly value: string;
  /** Opaque to the bench, which passes it back to `compareAndSet`. */
  readonly revision?: string | undefined;
}

export type Swap =
  | { readonly swapped: true }
  | { readonly swapped: false; readonly found: Entry | undefined };

export interface Connection {
  /** The node's name in the history; undefined if a proxy chooses the node. */
  readonly node: string | undefined;
  /** Quorate only. The register workloads then use it instead of `get`, `put` and `compareAndSet`. */
  readonly versioned?: Versioned;
  /** Quorate only. */
  readonly transactional?: Transactional;
  /** Quorate only, whose retries carry a write id: how often its client may send one write. Default 1. */
  readonly attemptsMax?: number | undefined;
  get(key: string): Promise<Entry | undefined>;
  put(key: string, value: string): Promise<void>;
  /** @param expected what `get` returned; undefined requires that the key is absent */
  compareAndSet?(key: string, expected: Entry | undefined, value: string): Promise<Swap>;
  /** Adds 1 and returns the new value. `get` returns the value as decimal text. */
  increment?(key: string): Promise<number>;
  /** @returns the fencing token, or undefined if the lock is held */
  acquire?(
    key: string,
    owner: string,
    ttlMs: number,
  ): Promise<{ readonly token: number } | undefined>;
  /** @returns false if this owner no longer holds the lock */
  release?(key: string, owner: string, token: number): Promise<boolean>;
}
