import { assert } from "../../core/assert.ts";
import type { CausalContext } from "../../core/causal/causal-context.ts";
import { KvError } from "../../core/errors.ts";
import type { WriteResult } from "../../ports/operations.ts";
import { writePlanOf, type ProtocolModules, type WriteOperation } from "../protocol.ts";
import { forward } from "../rounds/forward.ts";
import { proposingOrder, queryOrder } from "../rounds/round.ts";
import { KeySession } from "../sessions/key-session.ts";

/**
 * Forwards the write to a sequencer. Versions that the client has not seen remain as siblings.
 *
 * @throws KvError `context-invalid`, `context-required`; else as {@link forward}
 */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const { request, target, w } = operation;
  const { key, preferenceList, epoch } = target;
  const session = KeySession.of(request, target, modules);
  const plan = writePlanOf(operation, modules);
  const context = contextOf(operation, modules);
  // Sequencers check the growth of their own records, so all coordinators must then choose the same one.
  const order =
    request.mustNotGrow === true
      ? proposingOrder(modules.replicas, preferenceList)
      : queryOrder(modules.replicas, preferenceList, "forward");
  // No object spread here: on Node 20, its result is slow to create and slow to read.
  const forwardPlan = Object.assign(plan, {
    intent: "write",
    context,
    condition: undefined,
    mustNotGrow: request.mustNotGrow,
  } as const);
  const forwarded = await forward(forwardPlan, order, modules);
  assert(forwarded.kind === "written", "no condition was set");
  const { version, acked, context: seen } = forwarded;
  return {
    version,
    context: modules.tokens.tokenOf(key, seen),
    session: session?.tokenAfterWriteBeside(acked),
    quorum: { needed: w, acked, epoch },
  };
}

/** @returns undefined: the client sent none. */
function contextOf(
  { request: { context }, target: { key, properties } }: WriteOperation,
  { tokens }: Pick<ProtocolModules, "tokens">,
): CausalContext | undefined {
  if (context !== undefined) return tokens.parse(key, context);
  if (properties.blindWrites !== "refuse") return undefined;
  throw new KvError(
    "context-required",
    "the write was rejected because it has no KV-Context header, which this bucket requires: read the key first and send that response's KV-Context with the write",
  );
}
