import type { ReplicaResponse } from "../response.ts";
import type { KvError, Outcome } from "../errors.ts";
import type { NodeId } from "../ids.ts";
import type { SequencerResponse } from "../messages/sequencer.ts";
import type { Verdict } from "./tally.ts";

/**
 * A quorum of one: the replica to which a `siblings` or `strong` write was forwarded, because it orders the key's
 * writes. It tells a rejection, after which another replica may be tried, from a failure with an unknown outcome.
 */
export class SequencerQuorum {
  #isSent = false;
  #response: ReplicaResponse<SequencerResponse> | undefined;
  #refusal: KvError | undefined;

  send(): void {
    this.#isSent = true;
  }

  /** Converts a failure to a rejection if nothing was applied and another replica might succeed. */
  classify(response: ReplicaResponse<SequencerResponse>): ReplicaResponse<SequencerResponse> {
    const refusal = temporaryRefusalOf(response);
    if (refusal === undefined) return response;
    this.#refusal = refusal;
    // `not-minted` means "could not sequence the write".
    return { kind: "refused", reason: "not-minted" };
  }

  add(_node: NodeId, response: ReplicaResponse<SequencerResponse>): void {
    this.#response = response;
  }

  verdict(): Verdict {
    if (this.#response === undefined) return "pending";
    return this.#response.kind === "ok" ? "met" : "unreachable";
  }

  /** The replica's result, which may be an error; undefined if it rejected the write or has not responded. */
  get result(): SequencerResponse | undefined {
    return this.#response?.kind === "ok" ? this.#response.value : undefined;
  }

  /** The error with which the replica rejected the write, if it sent more than a reason code. */
  get refusal(): KvError | undefined {
    return this.#refusal;
  }

  /** The write's outcome if there is no {@link result}: an unresponsive replica may still perform it. */
  failedOutcome(): Outcome {
    return this.#isSent && this.#response?.kind !== "refused" ? "unknown" : "not-applied";
  }
}

/** The sequencer's error, if it applied nothing and another replica might succeed. */
export function temporaryRefusalOf(
  response: ReplicaResponse<SequencerResponse>,
): KvError | undefined {
  if (response.kind !== "ok" || response.value.kind !== "failed") return undefined;
  const { error } = response.value;
  return error.retry === "after" && error.outcome === "not-applied" ? error : undefined;
}
