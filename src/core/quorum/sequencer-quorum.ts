import type { ReplicaResponse } from "../response.ts";
import type { KvError, Outcome } from "../errors.ts";
import type { NodeId } from "../ids.ts";
import type { SequencerResponse } from "../messages/sequencer.ts";
import type { Verdict } from "./tally.ts";

/** The one replica that was asked to mint a write. */
export class SequencerQuorum {
  #isSent = false;
  #answer: ReplicaResponse<SequencerResponse> | undefined;
  #refusal: KvError | undefined;

  send(): void {
    this.#isSent = true;
  }

  /** A failure that applied nothing, and that another replica may not run into, counts as a refusal. */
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

  /** The error that the replica refused with, if it sent more than a reason. */
  get refusal(): KvError | undefined {
    return this.#refusal;
  }

  /** What is known of the write without an {@link end}: a silent replica may still carry it out. */
  failedOutcome(): Outcome {
    return this.#isSent && this.#answer?.kind !== "refused" ? "unknown" : "not-applied";
  }
}
