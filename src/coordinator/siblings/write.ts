import { assert } from "../../core/assert.ts";
import type { CausalContext } from "../../core/causal/causal-context.ts";
import { KvError } from "../../core/errors.ts";
import type { WriteResult } from "../../ports/operations.ts";
import {
  writePlanOf,
  type Forwarding,
  type ProtocolModules,
  type WriteOperation,
} from "../protocol.ts";
import { withRefuserLast, forward, type ForwardResult } from "../rounds/forward.ts";
import { proposingOrder, queryOrder } from "../rounds/round.ts";
import { KeySession } from "../sessions/key-session.ts";

/**
 * Coordinates a write of a `siblings` key: forwards it with the client's causal context to a sequencer, which creates
 * the version. Versions that the client has not seen remain as siblings.
 *
 * @throws KvError `context-invalid`, `context-required`; else as {@link forward}
 */
export async function write(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const session = KeySession.of(operation.request, operation.target, modules);
  const plan = FORWARDING.planOf(operation, modules);
  // A replica that has already refused to sequence this write (`refusedBy`) is tried last.
  const order = withRefuserLast(FORWARDING.orderOf(plan, modules), operation.request.refusedBy);
  const forwarded = await forward(plan, order, modules);
  return resultOf(operation, forwarded, modules, session);
}

export const FORWARDING: Forwarding = {
  // No object spread here: on Node 20, its result is slow to create and slow to read.
  planOf: (operation, modules) =>
    Object.assign(writePlanOf(operation, modules), {
      action: "write",
      context: contextOf(operation, modules),
      condition: undefined,
      mustNotGrow: operation.request.mustNotGrow,
      arrival: operation.request.arrival,
    } as const),
  // In a bucket at its quota, a sequencer checks that the write does not enlarge its own record. Two sequencers could
  // each pass that check and together add a sibling, so all coordinators must then choose the same one.
  orderOf: ({ mustNotGrow, preferenceList }, { replicas }) =>
    mustNotGrow === true
      ? proposingOrder(replicas, preferenceList)
      : queryOrder(replicas, preferenceList, "forward"),
  resultOf: (operation, _plan, ended, modules) => resultOf(operation, ended, modules),
};

function resultOf(
  { target: { key, epoch }, w }: WriteOperation,
  forwarded: ForwardResult,
  { tokens }: ProtocolModules,
  session?: KeySession,
): WriteResult {
  assert(forwarded.kind === "written", "no condition was set");
  const { version, acked, context: seen } = forwarded;
  return {
    version,
    isReplay: forwarded.effects?.isReplay,
    context: tokens.tokenOf(key, seen),
    session: session?.tokenAfterSiblingsWrite(acked),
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
