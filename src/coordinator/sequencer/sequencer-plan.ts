import { reasonText } from "../../core/response.ts";
import type { BucketProperties } from "../../core/buckets/bucket.ts";
import type { KvError } from "../../core/errors.ts";
import type { ForwardPlan } from "../forwarding/forward-plan.ts";
import { writeFailure } from "../quorum/replicate.ts";

/**
 * A forwarded write as the key's sequencer runs it. `local-sequencer.ts` builds this plan from the
 * coordinator's request.
 */
export interface SequencerPlan extends ForwardPlan {
  /** The key as text, for use in Maps. */
  readonly keyId: string;
  readonly properties: BucketProperties;
  /** The version of the cluster configuration from which this plan's bucket and replicas were taken. */
  readonly configVersion: number;
}

/**
 * The error for a write that its sequencer could not run, so that it certainly was not applied.
 *
 * @param why completes the sentence "the replica that sequences the write …"
 */
export function notSequenced(plan: ForwardPlan, why: string): KvError {
  const isOutOfSpace = why === reasonText("no-space");
  const detail = `the replica that sequences the write ${why}; nothing was written`;
  return writeFailure(plan, {
    outcome: "not-applied",
    needed: plan.w,
    acked: 0,
    detail,
    isOutOfSpace,
  });
}
