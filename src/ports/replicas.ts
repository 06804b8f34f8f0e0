import type { NodeId } from "../core/ids.ts";
import type { Instant } from "./clock.ts";
import type { PeerHandler } from "./peer-handler.ts";

/** What a replica is needed for: `read` for its stored record, `forward` to also act as the key's sequencer. */
export type Purpose = "read" | "forward";

/** The replicas as a coordinator sees them. */
export interface Replicas {
  /** The coordinating node. It is not necessarily a replica of a given key. */
  readonly self: NodeId;
  of(node: NodeId): PeerHandler;
  /** If false, a request to the node would fail immediately, without being sent. */
  isConnected(node: NodeId): boolean;
  /** Whether the node is likely to respond quickly. A wrong guess costs time, never correctness. */
  isPrompt(node: NodeId): boolean;
  /** Whether even heartbeats to the node are delayed, as under overload. False for this node. */
  isCongested(node: NodeId): boolean;
  /** Whether even the fastest round trips to the node are slow, as between regions. False for this node. */
  isDistant(node: NodeId): boolean;
  /**
   * Calls back after each check of the failure detector that finds the node silent or late.
   * @returns the function that unsubscribes
   */
  whileSuspect(node: NodeId, onCheck: () => void): () => void;
  /** Whether the failure detector has found the node silent, even to heartbeats, since then. False for this node. */
  wasSilentSince(node: NodeId, since: Instant): boolean;
  /** For how long this process has not run since then, in its latest stall. */
  stalledMsSince(since: Instant): number;
  /** Whether `suspect` is silent while `witness` responds quickly, so that the fault is not a general slowdown. */
  witnessesSilence(witness: NodeId, suspect: NodeId): boolean;
  /** Whether the node can act as a sequencer: it has reported neither a shutdown nor a full disk. */
  canSequence(node: NodeId): boolean;
  /**
   * Ranks the replicas. The one with the lowest cost, usually the local one, is queried first. Ties follow the order of
   * the preference list.
   */
  cost(node: NodeId, purpose: Purpose): number;
}
