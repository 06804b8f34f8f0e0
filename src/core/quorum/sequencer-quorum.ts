import type { ReplicaResponse } from "../response.ts";
import type { KvError, Outcome } from "../errors.ts";
import type { NodeId } from "../ids.ts";
import type { SequencerResponse } from "../messages/sequencer.ts";
import type { Verdict } from "./tally.ts";

/** A quorum of one: the replica to which a write was forwarded for sequencing. */
export class SequencerQuorum {
  #isSent = false;
  #answer: ReplicaResponse<SequencerResponse> | undefined;
  #refusal: KvError | undefined;

  send(): void {
    this.#isSent = true;
  }

  /** Converts a failure to a rejection if nothing was applied and another replica might succeed. */
  judge(answer: ReplicaResponse<SequencerResponse>): ReplicaResponse<SequencerResponse> {
    if (answer.kind !== "ok" || answer.value.kind !== "failed") return answer;
    const { error } = answer.value;
    if (error.retry !== "after" || error.outcome !== "not-applied") return answer;
    this.#refusal = error;
    return { kind: "refused", reason: "not-minted" };
  }

  add(_node: NodeId, answer: ReplicaResponse<SequencerResponse>): void {
    this.#answer = answer;
  }

  verdict(): Verdict {
    if (this.#answer === undefined) return "pending";
    return this.#answer.kind === "ok" ? "met" : "unreachable";
  }

  get end(): SequencerResponse | undefined {
    return this.#answer?.kind === "ok" ? this.#answer.value : undefined;
  }

  /** The error with which the replica rejected the write, if it sent more than a reason code. */
  get refusal(): KvError | undefined {
    return this.#refusal;
  }

  /** The write's outcome if there is no {@link end}: an unresponsive replica may still perform it. */
  failedOutcome(): Outcome {
    return this.#isSent && this.#answer?.kind !== "refused" ? "unknown" : "not-applied";
  }
}
