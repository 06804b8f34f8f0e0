import type { BucketProperties } from "../core/buckets/bucket.ts";
import type { KvError } from "../core/errors.ts";
import type { SequencerResponse } from "../core/messages/sequencer.ts";
import type { ForwardPlan } from "./rounds/forward.ts";
import { writeFailure } from "./rounds/replicate.ts";

export interface SequencerPlan extends ForwardPlan {
  readonly properties: BucketProperties;
  /** Version of the cluster document that names the bucket and the replicas of this plan. */
  readonly documentVersion: number;
}

/** What a protocol leaves to one replica of the key, which does it for all nodes. */
export interface KeySequencer {
  /**
   * To be called for one operation of a key at a time.
   *
   * @param endTurn is called exactly once, when the next operation of the key may begin: perhaps after this one has ended
   */
  mint(plan: SequencerPlan, endTurn: () => void): Promise<SequencerResponse>;
}

export function notSequenced(plan: ForwardPlan, why: string): KvError {
  const detail = `the replica that sequences the write ${why}; nothing was written`;
  return writeFailure(plan, { outcome: "not-applied", needed: plan.w, acked: 0, detail });
}
