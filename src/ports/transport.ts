import type { Doubt } from "../core/response.ts";
import type { Address } from "../core/address.ts";
import type { ByteWriter } from "../core/encoding/codec.ts";
import type { Introduction } from "../core/releases/features.ts";
import type { NodeId } from "../core/ids.ts";
import type { Layout, Member } from "../core/layout/layout.ts";
import type { DetectorThresholds } from "../core/membership/failure-detector.ts";
import type { Instant } from "./clock.ts";

/** How a request to a peer ended. Only `not-sent` proves that the peer never saw it. */
export type Reply =
  | { readonly kind: "payload"; readonly payload: Uint8Array }
  /** `isBusy`: there is a connection, but its queue is full, or the turn of this request did not come in time. */
  | { readonly kind: "not-sent"; readonly isBusy?: true }
  | { readonly kind: "unknown"; readonly reason: Doubt };

export interface OutgoingRequest {
  /** Nobody waits for the answer after this. */
  readonly deadline: Instant;
  /** For what it may wait at a peer that is well. */
  readonly waitsFor?: DetectorThresholds | undefined;
  /** Appends the payload to the bytes that are sent next; called within `send`, at most once. */
  readonly encode: (writer: ByteWriter) => void;
  /** Called exactly once, perhaps within `send`. The payload belongs to the caller. */
  onReply(reply: Reply): void;
}

export type PeerState =
  | {
      readonly kind: "connected";
      /** Where the peer was reached, if that is where it says that it is. */
      readonly address?: Address | undefined;
    }
  | {
      readonly kind: "unreachable";
      readonly reason: string;
      /** Nobody is at the peer's address, so its process has ended. */
      readonly hasEnded?: boolean;
    };

/**
 * Requests to peers and their answers, as opaque payloads. A request arrives at most once: one that was refused
 * is not done later. Small messages that are sent to one peer within one tick leave in one write, and pass large
 * ones. Queues are bounded; if the queue is full, or the peer has no connection, the request fails at once with
 * `not-sent`. A peer that leaves requests unanswered and is silent loses its connection. It is never assumed to have
 * recovered: only a new connection shows that.
 */
export interface Transport {
  /** Begins to connect to peers and to listen for them. Until then, nothing can be sent. */
  open(events: TransportEvents): Promise<void>;
  send(to: NodeId, request: OutgoingRequest): void;
  peerState(peer: NodeId): PeerState;
  /** What the peer said of itself when this node connected to it; undefined: no connection, or release 0.1.0. */
  introductionOf(peer: NodeId): Introduction | undefined;
  /** Opens connections to new members, and closes those to nodes that are not among the members or refused by now. */
  reach(members: readonly Member[]): void;
  /** Requests without an answer end as unknown. */
  close(): Promise<void>;
}

/**
 * Answers one request of a peer, within the call or later, exactly once. `asker` is what the peer said of itself when
 * it connected, by which the answer has to go; undefined: it runs release 0.1.0.
 */
export type RequestHandler = (
  payload: Uint8Array,
  answer: (encode: (writer: ByteWriter) => void) => void,
  asker?: Introduction,
) => void;

/** What a transport tells the node that it belongs to. */
export interface TransportEvents {
  readonly handler: RequestHandler;
  /** The transport first connects to this layout's members, and introduces itself with this layout's epoch. */
  readonly layout: () => Layout;
  /** What this node says of itself whenever a connection to the peer is opened, by either side. */
  readonly introduction?: (to: NodeId) => Introduction;
  /**
   * Why this node keeps no connection, in either direction, to a peer that says this of itself, as a sentence for both
   * sides; undefined: it does.
   */
  readonly refusalOfPeer?: (peer: NodeId, said: Introduction | undefined) => string | undefined;
  /** A node that knows the secret, but is not a member that this node knows of, has a later epoch and `claimsAsMember`. */
  readonly onLaterEpoch?: () => void;
  /** This node has a new connection to the peer, and has not sent anything on it yet. */
  readonly onConnected?: (peer: NodeId) => void;
}
