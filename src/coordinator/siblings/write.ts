import { assert } from "../../core/assert.ts";
import type { CausalContext } from "../../core/causal/vector-clock.ts";
import { KvError } from "../../core/errors.ts";
import type { WriteResult } from "../../ports/operations.ts";
import { proposingOrder, queryOrder } from "../engine/replica-order.ts";
import { forward } from "../forwarding/forward.ts";
import { forwardPlanOf, writeOf, type ProtocolModules, type WriteOperation } from "../protocol.ts";
import { KeySession } from "../sessions/key-session.ts";

/**
 * Coordinates a write of a `siblings` key: forwards it with the client's causal context to a sequencer, which creates
 * the version. Versions that the client has not seen remain as siblings.
 *
 * @throws KvError `context-invalid`, `context-required`, and as {@link forward}
 */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const { request, target, w } = operation;
  const { replicas, tokens } = modules;
  const session = KeySession.of(request, target, modules);
  const context = contextOf(operation, modules);
  const clientWrite = writeOf(operation, modules, { context });
  const plan = forwardPlanOf(operation, clientWrite, { mode: "siblings", action: "write" });
  // In a bucket at its quota, a sequencer checks that the write does not enlarge its own record. Two sequencers could
  // each pass that check and together add a sibling, so all coordinators must then choose the same one.
  const order =
    plan.write.mustNotGrow === true
      ? proposingOrder(replicas, plan.preferenceList)
      : queryOrder(replicas, plan.preferenceList, "forward");
  const forwarded = await forward(plan, order, modules);
  assert(forwarded.kind === "written", "no condition was set");
  const { version, acked, context: seen } = forwarded;
  return {
    version,
    isReplay: forwarded.effects?.isReplay,
    context: tokens.tokenOf(target.key, seen),
    session: session?.tokenAfterSiblingsWrite(acked),
    quorum: { needed: w, acked, epoch: target.epoch },
  };
}

/** @returns undefined: the client sent none. */
function contextOf(
  { request: { content, context }, target: { key, properties } }: WriteOperation,
  { tokens }: Pick<ProtocolModules, "tokens">,
): CausalContext | undefined {
  if (context !== undefined) return tokens.parse(key, context);
  const { blindWrites } = properties;
  // A delete that supersedes nothing would succeed, and leave every value.
  if (blindWrites === "overwrite" || (blindWrites === "sibling" && content !== undefined))
    return undefined;
  throw new KvError(
    "context-required",
    "the write was rejected because it has no KV-Context header, which says what it replaces or deletes: read the key first and send that response's KV-Context with the write",
  );
}
