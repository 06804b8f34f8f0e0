import { HEALED, type DevNetwork, type NetworkChange } from "../core/membership/dev-network.ts";

/** A start fails unless the node serves within this time. */
export const DEV_START_MS_MAX = 60_000;

export const DEV_ACTIONS = ["kill", "pause", "resume", "start"] as const;
export type DevAction = (typeof DEV_ACTIONS)[number];

export interface DevNodeView {
  /** Its node id. In the cluster, a coordinator-only node appends "-" and a suffix for its current run. */
  readonly node: string;
  readonly url: string;
  /** The state of the process that `kv dev` started. A process started by hand is not tracked. */
  readonly state: "running" | "paused" | "ended";
}

/** Controls the node processes that `kv dev` has started. */
export interface DevNodes {
  /** undefined if `kv dev` does not run this node, or does not currently allow its nodes to be controlled. */
  readonly all: readonly DevNodeView[] | undefined;
  /**
   * Resolves when the action is done, or was not needed. A node that requests its own kill or pause must respond to its
   * client first, so that action is deferred until the returned function is called, or for at most a second.
   *
   * @throws KvError `dev-failed`
   */
  act(node: string, action: DevAction): Promise<() => void>;
  readonly network: DevNetwork;
  /**
   * Resolves when every running node has applied the change, and the restored links have reconnected.
   *
   * @throws KvError `dev-failed`
   */
  changeNetwork(change: NetworkChange): Promise<void>;
  /** Calls the listener after each change of `network`. The change is complete when the listener has resolved. */
  watchNetwork(listener: () => Promise<void> | void): void;
  /** Lets `kv dev` find out when this node has joined a complete cluster. It has no token, so it cannot use the status routes. */
  reportJoined(hasJoined: () => boolean): void;
}

/** For a node that was not started by `kv dev`. */
export const NO_DEV: DevNodes = {
  all: undefined,
  act: () => Promise.reject(new Error("kv dev does not run this node")),
  network: HEALED,
  changeNetwork: () => Promise.reject(new Error("kv dev does not run this node")),
  watchNetwork: () => undefined,
  reportJoined: () => undefined,
};
