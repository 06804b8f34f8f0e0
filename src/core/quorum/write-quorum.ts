import type { ReplicaResponse } from "../response.ts";
import type { Outcome } from "../errors.ts";
import type { NodeId } from "../ids.ts";
import { Tally, type QuorumSize, type Verdict } from "./tally.ts";

/** Counts the durable acknowledgements of a client write or a read repair. */
export class WriteQuorum {
  readonly #tally: Tally;
  #sent = 0;
  #isOutOfSpace = false;

  constructor(size: QuorumSize) {
    this.#tally = new Tally(size);
  }

  /** Records that the write was sent to one more replica. */
  send(): void {
    this.#sent += 1;
  }

  add(node: NodeId, response: ReplicaResponse<unknown>): void {
    this.#tally.add(node, response.kind);
    if (response.kind === "refused" && response.reason === "no-space") this.#isOutOfSpace = true;
  }

  /** Whether a replica rejected the write for lack of disk space. */
  get isOutOfSpace(): boolean {
    return this.#isOutOfSpace;
  }

  /** False once W is out of reach: sending to further replicas would only spread a write that has failed. */
  wantsMore(): boolean {
    return this.#tally.verdict() !== "unreachable";
  }

  /**
   * When W is out of reach, the verdict is `unreachable`, unless all responses so far are rejections and some are still
   * missing. It then stays `pending`: if those are rejections too, the write can be reported as `not-applied`.
   */
  verdict(): Verdict {
    const verdict = this.#tally.verdict();
    if (verdict !== "unreachable") return verdict;
    const { refused, responded } = this.#tally;
    const mayProveNotApplied = refused === responded && responded < this.#sent;
    return mayProveNotApplied ? "pending" : "unreachable";
  }

  get acked(): number {
    return this.#tally.succeeded;
  }

  /**
   * The outcome of a write whose quorum was not met. It is `not-applied` only if every replica to which it was sent
   * rejected it; a missing or ambiguous response proves nothing.
   */
  failedOutcome(): Outcome {
    return this.#tally.refused >= this.#sent ? "not-applied" : "unknown";
  }
}
