import type { ReplicaResponse } from "../response.ts";
import { assert } from "../assert.ts";
import type { NodeId } from "../ids.ts";

/** `unreachable`: the quorum cannot be met even if all outstanding replicas succeed. */
export type Verdict = "pending" | "met" | "unreachable";

export interface QuorumSize {
  readonly replicas: readonly NodeId[];
  readonly needed: number;
}

/**
 * Counts the responses of one round. It is pure: the caller owns time and I/O, so the simulator and production run the
 * same code. Only replicas in the preference list count, each once (strict quorum). A response after the verdict is
 * still counted.
 */
export class Tally {
  readonly #needed: number;
  /** In no order. An array, because searching a handful is faster than making a Set. */
  readonly #outstanding: NodeId[];
  #responded = 0;
  #yes = 0;
  #refused = 0;

  constructor({ replicas, needed }: QuorumSize) {
    assert(needed >= 1 && needed <= replicas.length, "1 <= needed <= N");
    this.#outstanding = replicas.slice();
    this.#needed = needed;
  }

  get needed(): number {
    return this.#needed;
  }

  get succeeded(): number {
    return this.#yes;
  }

  /** Replicas that have not responded, including those not yet contacted. */
  get outstanding(): number {
    return this.#outstanding.length;
  }

  add(node: NodeId, kind: ReplicaResponse<unknown>["kind"]): void {
    const at = this.#outstanding.indexOf(node);
    assert(at >= 0, "only the replicas respond, and each of them once");
    // Removes the node by moving the last one into its place.
    const last = this.#outstanding.pop() ?? node;
    if (last !== node) this.#outstanding[at] = last;
    this.#responded += 1;
    if (kind === "ok") this.#yes += 1;
    if (kind === "refused") this.#refused += 1;
  }

  get refused(): number {
    return this.#refused;
  }

  /** All responses so far, successful or not. */
  get responded(): number {
    return this.#responded;
  }

  verdict(): Verdict {
    if (this.#yes >= this.#needed) return "met";
    return this.#yes + this.outstanding >= this.#needed ? "pending" : "unreachable";
  }
}
