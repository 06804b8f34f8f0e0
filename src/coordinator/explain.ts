import { readsNeeded, writesNeeded } from "../core/buckets/quorum-sizes.ts";
import { explain } from "../core/explain/explanation.ts";
import type { ReadResponse } from "../core/messages/response.ts";
import type { ExplainResult } from "../ports/operations.ts";
import type { OperationContext } from "./engine/operation-context.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { Phase } from "./engine/phase.ts";
import { Round } from "./engine/round.ts";
import type { AdmittedTarget } from "./admission/operation.ts";
import type { ReplicaResponse } from "../core/response.ts";
import { assert } from "../core/assert.ts";
import type { NodeId } from "../core/ids.ts";
import type { Verdict } from "../core/quorum/tally.ts";
import type { ProtocolModules } from "./protocol.ts";

const EXPLAIN: Phase<RecordKey, ReadResponse> = {
  name: "explain",
  send: ({ replica, deadline, span }, key, onResponse) =>
    replica.read(key, deadline, onResponse, span),
};

/**
 * Requests the record from all N replicas and explains those that arrive by the deadline. This is not a read: no quorum
 * backs the result. It repairs nothing, so it shows the replicas as they are.
 */
export async function explainKey(
  target: AdmittedTarget,
  opContext: OperationContext,
  modules: ProtocolModules,
): Promise<ExplainResult> {
  const { key, preferenceList, replicas } = target;
  const sizes = { n: preferenceList.length, r: readsNeeded(replicas), w: writesNeeded(replicas) };
  const properties = { ...target.properties, ...sizes };
  const responses = new AllResponses<ReadResponse>(preferenceList);
  const options = { item: key, replicas: preferenceList, quorum: responses, opContext };
  await modules.engine.run(new Round({ phase: EXPLAIN, sharedKey: undefined, ...options }));
  const clock = modules.timestamps.reading();
  return { ...explain({ key, properties, clock, responses: responses.all() }), clock };
}

/** A quorum that waits for every replica, because an explanation also reports those that fail. */
class AllResponses<T> {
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
