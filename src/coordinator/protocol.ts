import type { ContextTokens } from "../core/causal/context-tokens.ts";
import type { WriteId } from "../core/ids.ts";
import type { SessionTokens } from "../core/session/session-tokens.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Content } from "../core/version/version.ts";
import { writeIdentity } from "../core/version/write-identity.ts";
import type { ReadRequest, ReadResult, WriteRequest, WriteResult } from "../ports/operations.ts";
import type { AdmittedTarget } from "./admission/operation.ts";
import type { Deadline } from "./engine/deadline.ts";
import type { ForwardPlan } from "./forwarding/forward-plan.ts";
import type { RestoreModules } from "./lww/restore-write.ts";
import type { WriteModules } from "./quorum/assign-timestamp.ts";
import type { ReadModules } from "./quorum/quorum-read.ts";
import type { WriteBackPlan } from "./quorum/read-repair.ts";
import { limitsOf } from "../core/mirror/mirror.ts";
import type { StepModules } from "./intents/steps.ts";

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
  readonly deadline: Deadline;
  /** Fail with `LargeRecord` rather than fetch one. That bounds the memory of a batch. */
  readonly smallOnly?: boolean | undefined;
}

export interface WriteOperation {
  readonly request: Omit<WriteRequest, "content" | "timeoutMs">;
  /** undefined: a delete, or an update (a touch or an increment, which derives the new value from the stored one). */
  readonly content: Content | undefined;
  readonly target: AdmittedTarget;
  readonly w: number;
  readonly deadline: Deadline;
}

export interface ProtocolModules extends ReadModules, WriteModules, StepModules, RestoreModules {
  readonly generateWriteId: () => WriteId;
  /** Encodes and parses the tokens of client sessions, which give guarantees such as read-your-writes. */
  readonly sessions: SessionTokens;
  /** Encodes and parses the causal context tokens of `siblings` keys. */
  readonly tokens: ContextTokens;
}

const PLAIN = { action: "write", condition: undefined, context: undefined } as const;

/** Fills in a write's defaults and its write id: the first step of `write` in every mode. */
export function writePlanOf(
  { request, content, target, w, deadline }: WriteOperation,
  modules: Pick<ProtocolModules, "clock" | "generateWriteId">,
  { action, condition, context }: Pick<ForwardPlan, "action" | "condition" | "context"> = PLAIN,
): ForwardPlan {
  const { ttlSeconds, keepTtl, isPermanent, attempt, update } = request;
  const { properties, key, preferenceList, extra, replicas } = target;
  const writeId = request.writeId ?? modules.generateWriteId();
  // `sentAfter` is a lower bound on when the client sent this attempt; a request without one is being sent right now.
  // Replicas remember write ids for a limited time, so they need its age to detect a duplicate.
  const sentAfter = request.sentAfter ?? modules.clock.now();
  return {
    key,
    content,
    update,
    ttlSeconds,
    keepTtl,
    expiresBy: request.expiresBy,
    isPermanent,
    bucketTtlSeconds: isPermanent === true ? undefined : properties.ttlSeconds,
    identity: writeIdentity({ writeId, content, ttlSeconds, keepTtl, isPermanent, update }),
    attempt,
    sentAfter,
    isRetry: attempt > 1,
    durability: request.durability ?? properties.durability,
    preferenceList,
    extra,
    r: replicas.r,
    w,
    usesBucketW: request.w === undefined,
    deadline,
    limits: limitsOf(target.mirror),
    mirror: target.mirror,
    action,
    condition,
    context,
    mustNotGrow: request.mustNotGrow,
    mayReforward: properties.mode === "strong",
    arrival: request.arrival,
  };
}
