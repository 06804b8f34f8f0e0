import type { ContextTokens } from "../core/causal/context-tokens.ts";
import type { WriteId } from "../core/ids.ts";
import type { SessionTokens } from "../core/session/session-tokens.ts";
import type { KvRecord } from "../core/version/record.ts";
import { clientWriteOf, type ClientWrite } from "../core/version/client-write.ts";
import type { ReadRequest, ReadResult, WriteRequest, WriteResult } from "../ports/operations.ts";
import type { AdmittedTarget } from "./admission/operation.ts";
import type { OperationContext } from "./engine/operation-context.ts";
import type { ForwardPlan } from "./forwarding/forward-plan.ts";
import type { RestoreModules } from "./lww/restore-write.ts";
import type { WriteModules } from "./quorum/assign-timestamp.ts";
import type { ReadModules } from "./quorum/quorum-read.ts";
import type { WriteBackPlan } from "./quorum/read-repair.ts";
import type { StepModules } from "./intents/steps.ts";
import { authorIn } from "../core/key-history/origin.ts";

/**
 * The replication protocol of a bucket mode: `lww`, `siblings` or `strong`, each in the folder of that name. The
 * coordinator calls it once it has picked the replicas and admitted the operation. All mode-specific behaviour is
 * behind this interface.
 */
export interface Protocol {
  /** @throws KvError `session-invalid`, `read-unavailable`, `read-timeout` or `read-unconfirmed` */
  read(operation: ReadOperation, modules: ProtocolModules): Promise<ReadResult>;
  /**
   * @throws KvError `write-unavailable` or `no-space` if provably nothing was applied, otherwise `write-unknown`;
   * also protocol-specific errors
   */
  write(operation: WriteOperation, modules: ProtocolModules): Promise<WriteResult>;
  /**
   * Reads the key from R replicas and repairs those that differ. For background use, not for clients.
   *
   * @returns the record after the repair
   * @throws KvError as `read` does
   */
  repair(plan: WriteBackPlan, modules: ProtocolModules): Promise<KvRecord | undefined>;
}

export interface ReadOperation {
  readonly request: Omit<ReadRequest, "timeoutMs">;
  readonly target: AdmittedTarget;
  readonly r: number;
  readonly opContext: OperationContext;
  /** Fail with `LargeRecord` rather than fetch one. That bounds the memory of a batch. */
  readonly smallOnly?: boolean | undefined;
}

export interface WriteOperation {
  readonly request: Omit<WriteRequest, "timeoutMs">;
  readonly target: AdmittedTarget;
  readonly w: number;
  readonly opContext: OperationContext;
}

export interface ProtocolModules extends ReadModules, WriteModules, StepModules, RestoreModules {
  readonly generateWriteId: () => WriteId;
  /** Encodes and parses the tokens of client sessions, which give guarantees such as read-your-writes. */
  readonly sessions: SessionTokens;
  /** Encodes and parses the causal context tokens of `siblings` keys. */
  readonly tokens: ContextTokens;
}

/** Fills in a write's defaults and its write id: the first step of `write` in every mode. */
export function writeOf(
  { request, target }: WriteOperation,
  modules: Pick<ProtocolModules, "clock" | "generateWriteId">,
  { condition, context }: Partial<Pick<ClientWrite, "condition" | "context">> = {},
): ClientWrite {
  return clientWriteOf(request.writeId ?? modules.generateWriteId(), request, {
    durability: request.durability ?? target.properties.durability,
    context,
    condition,
    // A request that does not say when it was sent is being sent right now.
    sentAfter: request.sentAfter ?? modules.clock.now(),
    isRetry: request.attempt > 1,
    author: authorIn(target.properties, request.user),
  });
}

export function forwardPlanOf(
  { request, target: { key, preferenceList, extra }, w, opContext }: WriteOperation,
  write: ClientWrite,
  { mode, action }: Pick<ForwardPlan, "action" | "mode">,
): ForwardPlan {
  const { arrival, attempt } = request;
  const usesBucketW = request.w === undefined;
  const step = undefined;
  return {
    key,
    write,
    attempt,
    preferenceList,
    extra,
    w,
    opContext,
    action,
    step,
    mode,
    usesBucketW,
    arrival,
  };
}
