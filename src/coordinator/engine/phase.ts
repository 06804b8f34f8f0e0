import type { NodeId } from "../../core/ids.ts";
import type { OnGroupResponse, OnResponse, OnResponseAt } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";

/**
 * One kind of request to replicas. Only rounds with the same `Phase` object share messages. `I` is what is sent for a
 * key, and `T` a replica's response for it.
 *
 * The protocols define the phases. The engine treats them differently only by the properties below, never by name.
 */
export interface Phase<I, T> {
  /** For traces, metrics and logs. */
  readonly name: string;
  /** Replaces `name` in metrics and logs, which keep the names of earlier releases. */
  readonly label?: string;
  /** Sends the request for one key. Without it, one key travels in the request for several. */
  readonly send?: (to: Recipient, item: I, onResponse: OnResponse<T>) => void;
  /** Sends the request for several keys. Without it or `sendStreamed`, each round has its own messages. */
  readonly sendMany?: (to: Recipient, items: readonly I[], onResponse: OnGroupResponse<T>) => void;
  /** Instead of `sendMany`, where one key may take much longer than the others: each gets its response by itself. */
  readonly sendStreamed?: (to: Recipient, items: readonly I[], onResponse: OnResponseAt<T>) => void;
  /** Only the first replica sends the value, and the rest of the initial ones a digest (`Recipient.isDigest`). */
  readonly usesDigests?: boolean;
  /** Whether a response of `sendMany` has left out a large value, so that the key is requested again with `send`. */
  readonly omitsValue?: (response: T) => boolean;
  /** The replicas are contacted in the round's order. By default the cheapest come first. */
  readonly keepsOrder?: boolean;
  /** Its response times set the hedging delay. That does not suit a phase that waits for an fsync. */
  readonly setsHedgingDelay?: boolean;
  /** An overdue message for several keys is repeated key by key (`splitting.ts`). A repeat must be harmless. */
  readonly splitsWhenOverdue?: boolean;
  /**
   * A write phase follows. The keys of a batch wait for each other to share it (`lingering.ts`). A quorum that is met
   * after the deadline is useless, because no write starts then.
   */
  readonly precedesWrite?: boolean;
  /** Its rounds start together, from the shared response to their last phase. So even a busy node waits for no more. */
  readonly sendsAtOnce?: boolean;
  /** The recipient runs the operation in rounds of its own. If it is local, only those make the engine busy. */
  readonly delegates?: boolean;
  /** For the log: the replicas of those rounds. */
  readonly waitsFor?: (item: I) => readonly NodeId[];
  /** It stores a new version. The simulator may let it reach only one replica, as if the node had crashed. */
  readonly storesVersion?: boolean;
}

/** Where one message goes. */
export interface Recipient {
  readonly node: NodeId;
  readonly replica: PeerHandler;
  readonly isLocal: boolean;
  readonly isDigest: boolean;
  /** The earliest deadline of the message's keys, because no replica may apply a write after its own. */
  readonly deadline: Instant;
  readonly span: Span | undefined;
}

export function labelOf({ label, name }: Pick<Phase<never, never>, "label" | "name">): string {
  return label ?? name;
}
