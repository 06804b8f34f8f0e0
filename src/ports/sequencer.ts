import type { OnGroupResponse, OnResponse, OnResponseAt } from "../core/response.ts";
import type { NodeId } from "../core/ids.ts";
import type { SequencerResponse, SequencerRequest } from "../core/messages/sequencer.ts";
import type { TurnRequest } from "../core/messages/turn.ts";
import type { Instant } from "./clock.ts";
import type { Span } from "./tracing.ts";

/**
 * Runs a write to a `siblings` or `strong` bucket, which only a replica of the key can do. Responds exactly once,
 * possibly before it returns.
 */
export interface Sequencer {
  /** @param batch the same object for the writes of one client's batch. Only a local sequencer uses it. */
  sequence(
    request: SequencerRequest,
    deadline: Instant,
    onResponse: OnResponse<SequencerResponse>,
    span?: Span,
    batch?: object,
  ): void;
  /** Runs 1 to `BATCH_ITEMS_MAX` writes. It responds before the deadline, with `unknown` for those that are unfinished. */
  sequenceMany(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnGroupResponse<SequencerResponse>,
    span?: Span,
  ): void;
  /** Runs 1 to `BATCH_ITEMS_MAX` untraced writes, and responds to each as soon as it has ended. */
  sequenceStreamed(
    requests: readonly SequencerRequest[],
    deadline: Instant,
    onResponse: OnResponseAt<SequencerResponse>,
  ): void;
  /** Responds to `wait` when the write is first in the key's queue and the key seems to have no value. */
  turn(request: TurnRequest, deadline: Instant, onResponse: OnResponse<"applied">): void;
}

/** The sequencer of each member, including this node. */
export interface Sequencers {
  of(node: NodeId): Sequencer;
}
