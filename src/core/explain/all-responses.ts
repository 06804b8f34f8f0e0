import type { ReplicaResponse } from "../response.ts";
import { assert } from "../assert.ts";
import type { NodeId } from "../ids.ts";
import type { Verdict } from "../quorum/tally.ts";

/** A quorum that waits for every replica, because an explanation also reports those that fail. */
export class AllResponses<T> {
  readonly #replicas: readonly NodeId[];
  readonly #responses = new Map<NodeId, ReplicaResponse<T>>();

  constructor(replicas: readonly NodeId[]) {
    this.#replicas = replicas;
  }

  add(node: NodeId, response: ReplicaResponse<T>): void {
    assert(this.#replicas.includes(node), `${node} is not in the preference list`);
    assert(!this.#responses.has(node), `second answer of ${node}`);
    this.#responses.set(node, response);
  }

  verdict(): Verdict {
    return this.#responses.size === this.#replicas.length ? "met" : "pending";
  }

  /** The responses in preference list order. A replica that has not responded yet counts as timed out. */
  all(): ReadonlyMap<NodeId, ReplicaResponse<T>> {
    return new Map(this.#replicas.map((node) => [node, this.#responses.get(node) ?? SILENT]));
  }
}

const SILENT = { kind: "unknown", reason: "deadline" } as const;
