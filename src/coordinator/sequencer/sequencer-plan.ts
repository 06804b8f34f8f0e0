import type { BucketProperties } from "../../core/buckets/bucket.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { dependsOnConfig, type ReplicaSet } from "../../core/layout/replica-set.ts";
import { USUAL_W, type SequencerRequest } from "../../core/messages/sequencer.ts";
import { limitsOf, mirrorOfKey } from "../../core/mirror/mirror.ts";
import { bucketOfRecordKey, partitionOfRecordKey } from "../../core/record-key.ts";
import { reasonText } from "../../core/response.ts";
import { isConditional, type Condition } from "../../core/version/strong/condition.ts";
import { isLabelled } from "../../core/version/strong/lease-label.ts";
import type { LeaseKind } from "../../core/version/strong/lease.ts";
import type { Content } from "../../core/version/version.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Deadline } from "../engine/deadline.ts";
import type { ForwardPlan } from "../forwarding/forward-plan.ts";
import { writeFailure } from "../quorum/replicate.ts";

/** A forwarded operation as the key's sequencer runs it, with the replicas and settings from its own configuration. */
export interface SequencerPlan extends ForwardPlan {
  /** The key as text, for use in Maps. */
  readonly keyId: string;
  readonly properties: BucketProperties;
  /** The version of the cluster configuration from which this plan's bucket and replicas were taken. */
  readonly configVersion: number;
}

/** @throws KvError `write-unavailable` if the configuration lacks the bucket */
export function planOf(
  {
    key,
    identity,
    content,
    ttlSeconds,
    keepTtl,
    expiresBy,
    isPermanent,
    durability,
    w,
    action,
    context,
    condition,
    update,
    sentAfter,
    isRetry,
    mustNotGrow,
    step,
  }: SequencerRequest,
  deadline: Deadline,
  { buckets, layout, mirrors, version }: ClusterConfig,
  self: NodeId,
): SequencerPlan & { readonly needsLease: boolean } {
  const properties = buckets.get(bucketOfRecordKey(key));
  if (properties === undefined || properties.mode === "lww") {
    // The coordinator knows the bucket. Either it is new and has not reached this node yet, or it was removed and the
    // coordinator does not know that yet.
    throw new KvError(
      "write-unavailable",
      `node '${self}', which orders the writes of this key, does not know the bucket, which was just created or removed; nothing was written`,
      { needed: w, acked: 0, writeId: identity.writeId },
    );
  }
  const replicas = layout.replicaSet(partitionOfRecordKey(key), properties);
  const needed = wOf({ w, action }, replicas);
  const bucketTtlSeconds = isPermanent === true ? undefined : properties.ttlSeconds;
  const hasTtl = (ttlSeconds ?? bucketTtlSeconds) !== undefined;
  const hasLeases = hasTtl && properties.mode === "strong";
  const mirror = mirrorOfKey({ mirrors }, key);
  return {
    action,
    key,
    keyId: latin1Text(key),
    content,
    ttlSeconds,
    keepTtl,
    expiresBy,
    bucketTtlSeconds,
    leasing: hasLeases ? leaseKindFor(condition, content) : undefined,
    // The coordinator accounts for earlier attempts. It needs the outcome of this attempt alone, because it may try
    // another replica next.
    attempt: 1,
    sentAfter,
    isRetry,
    mustNotGrow,
    step,
    durability,
    r: replicas.r,
    w: needed,
    needsLease: dependsOnConfig(needed, replicas),
    context,
    condition,
    update,
    identity,
    preferenceList: replicas.list,
    extra: replicas.extra,
    deadline,
    properties,
    configVersion: version,
    limits: limitsOf(mirror),
    mirror,
  };
}

/**
 * `USUAL_W` stands for the bucket's W. For a repair, the requester counted replicas using its own configuration, in
 * which N may differ.
 */
function wOf({ w, action }: Pick<SequencerRequest, "w" | "action">, replicas: ReplicaSet): number {
  if (w === USUAL_W) return replicas.w;
  return action === "repair" ? Math.min(replicas.n, Math.max(w, replicas.w)) : w;
}

/**
 * The kind of lease that a write gets if it has a TTL. Only a conditional write can take a lock. The client says that
 * it does with the condition's `lease` flag, or with the `; lease=` label that its locks add to the content type. Any
 * other conditional write may be a lock too, so its kind is `inferred`.
 */
function leaseKindFor(condition: Condition | undefined, content: Content | undefined): LeaseKind {
  if (!isConditional(condition)) return "plain";
  if (condition.lease === true || isLabelled(content?.contentType)) return "requested";
  return "inferred";
}

/** Called when a write starts. If it is too late for that, the write times out without sending anything. */
export function checkStart({ deadline }: ForwardPlan, startBy: Instant): void {
  if (deadline.isPast(startBy)) deadline.timeOut();
}

/**
 * The error for a write that its sequencer could not run, so that it certainly was not applied.
 *
 * @param why completes the sentence "the replica that sequences the write …"
 */
export function notSequenced(plan: ForwardPlan, why: string): KvError {
  const isOutOfSpace = why === reasonText("no-space");
  const detail = `the replica that sequences the write ${why}; nothing was written`;
  return writeFailure(plan, {
    outcome: "not-applied",
    needed: plan.w,
    acked: 0,
    detail,
    isOutOfSpace,
  });
}
