import type { ContextTokens } from "../core/causal/context-tokens.ts";
import type { WriteId } from "../core/ids.ts";
import type { SessionTokens } from "../core/session/session-tokens.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Content } from "../core/version/version.ts";
import { writeIdentity } from "../core/version/write-identity.ts";
import type { ReadRequest, ReadResult, WriteRequest, WriteResult } from "../ports/operations.ts";
import type { Deadline } from "./rounds/deadline.ts";
import type { ForwardModules } from "./rounds/forward.ts";
import type { WriteModules } from "./rounds/assign-timestamp.ts";
import type { ReadModules } from "./rounds/quorum-read.ts";
import type { WritePlan } from "./rounds/replicate.ts";
import type { WriteBackPlan } from "./rounds/write-back.ts";
import type { Target } from "./target.ts";

/**
 * How the replicas of a key decide what it holds. The mode of a bucket stands for one of these, and nothing else in the
 * coordinator depends on it.
 */
export interface Protocol {
  /** @throws KvError `session-invalid`, `read-unavailable`, `read-timeout`, `read-unconfirmed` */
  read(operation: ReadOperation, modules: ProtocolModules): Promise<ReadResult>;
  /**
   * @throws KvError `write-unavailable`, `no-space` when it is proven that nothing was applied, else `write-unknown`;
   * and what only this protocol refuses
   */
  write(operation: WriteOperation, modules: ProtocolModules): Promise<WriteResult>;
  /**
   * Reads the key from R replicas and brings them together, for nobody but the cluster.
   *
   * @returns what they hold then
   * @throws KvError as `read` does
   */
  repair(plan: WriteBackPlan, modules: ProtocolModules): Promise<KvRecord | undefined>;
}

export interface ReadOperation {
  readonly request: ReadRequest;
  readonly target: Target;
  readonly r: number;
  readonly deadline: Deadline;
}

export interface WriteOperation {
  readonly request: Omit<WriteRequest, "content">;
  /** undefined: a delete. */
  readonly content: Content | undefined;
  readonly target: Target;
  readonly w: number;
  readonly deadline: Deadline;
}

export interface ProtocolModules extends ReadModules, WriteModules, ForwardModules {
  readonly mintWriteId: () => WriteId;
  readonly sessions: SessionTokens;
  readonly tokens: ContextTokens;
}

export function writePlanOf(
  { request, content, target, w, deadline }: WriteOperation,
  { mintWriteId }: Pick<ProtocolModules, "mintWriteId">,
): WritePlan {
  const { ttlSeconds, attempt } = request;
  const { properties, key, preferenceList, extra, replicas } = target;
  const writeId = request.writeId ?? mintWriteId();
  return {
    key,
    content,
    ttlSeconds,
    bucketTtlSeconds: properties.ttlSeconds,
    identity: writeIdentity({ writeId, content, ttlSeconds }),
    attempt,
    durability: request.durability ?? properties.durability,
    preferenceList,
    extra,
    r: replicas.r,
    w,
    isUsualW: request.w === undefined,
    deadline,
  };
}
