import type { NodeId } from "../../core/ids.ts";
import type { OnGroupResponse, OnResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";

/**
 * - `timestamp`: the query for a key's highest timestamp, before a write
 * - `forward`: hands an operation to its sequencer
 * - `promise`, `accept`: the two phases of Paxos
 * - `write-back`: read repair
 * - `explain`: reads a key's replicas for an operator's diagnosis
 */
export type PhaseName =
  | "read"
  | "timestamp"
  | "forward"
  | "promise"
  | "accept"
  | "write"
  | "write-back"
  | "explain"
  | "list";

/**
 * One kind of request to replicas. Only rounds with the same `Phase` object share messages. `I` is what is sent for a
 * key, and `T` a replica's response for it.
 */
export interface Phase<I, T> {
  readonly name: PhaseName;
  /** Sends the request for one key. Without it, one key travels in the request for several. */
  readonly send?: (to: Recipient, item: I, onResponse: OnResponse<T>) => void;
  /** Sends the request for several keys. Without it, each round has its own messages. */
  readonly sendMany?: (to: Recipient, items: readonly I[], onResponse: OnGroupResponse<T>) => void;
  /** Only the first replica sends the value, and the rest of the initial ones a digest (`Recipient.isDigest`). */
  readonly usesDigests?: boolean;
  /** Whether a response of `sendMany` has left out a large value, so that the key is requested again with `send`. */
  readonly omitsValue?: (response: T) => boolean;
  /** The replicas are contacted in the round's order. By default the cheapest come first. */
  readonly keepsOrder?: boolean;
}

export interface Recipient {
  readonly node: NodeId;
  readonly replica: PeerHandler;
  readonly isLocal: boolean;
  readonly isDigest: boolean;
  /** The earliest deadline of the message's keys, because no replica may apply a write after its own. */
  readonly deadline: Instant;
  readonly span: Span | undefined;
}

/** Whether a write phase follows. A quorum that is met after the deadline is then useless, because none starts. */
export function precedesWrite(name: PhaseName): boolean {
  return name === "timestamp" || name === "promise";
}

/** A phase's name in metrics and logs, which keep the names of earlier releases. */
export function labelOf(name: PhaseName): string {
  if (name === "timestamp") return "learn";
  return name === "forward" ? "mint" : name;
}
