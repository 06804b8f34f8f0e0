import { latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { dependsOnConfig, type Bucket, type ReplicaSet } from "../../core/layout/replica-set.ts";
import { USUAL_W, type SequencerRequest } from "../../core/messages/sequencer.ts";
import { limitsOf, mirrorOfKey, type Mirror } from "../../core/mirror/mirror.ts";
import { bucketOfRecordKey, partitionOfRecordKey } from "../../core/record-key.ts";
import { reasonText } from "../../core/response.ts";
import { isConditional } from "../../core/version/strong/condition.ts";
import { isLabelled } from "../../core/version/strong/lease-label.ts";
import type { LeaseKind } from "../../core/version/strong/lease.ts";
import type { ClientWrite } from "../../core/version/client-write.ts";
import type { Instant } from "../../ports/clock.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { writeFailure } from "../quorum/replicate.ts";
import { bucketTtlFor, type WritePlan } from "../quorum/write-plan.ts";

/** A forwarded operation as the key's sequencer runs it, with the replicas and settings from its own configuration. */
export interface SequencerPlan extends WritePlan, Pick<SequencerRequest, "action" | "step"> {
  /** The key as text, for use in Maps. */
  readonly keyId: string;
  readonly properties: Bucket;
  /** Set if the bucket is replicated to or from another cluster. It may then be read-only, or just promoted. */
  readonly mirror: Mirror | undefined;
  /** The version of the cluster configuration from which this plan's bucket and replicas were taken. */
  readonly configVersion: number;
  readonly needsLease: boolean;
}

/** @throws KvError `write-unavailable` if this node has no bucket of that name with a sequencer */
export function bucketOf(
  { key, w, write }: SequencerRequest,
  config: ClusterConfig,
  self: NodeId,
): Bucket {
  const bucket = config.buckets.get(bucketOfRecordKey(key));
  if (bucket !== undefined && bucket.mode !== "lww") return bucket;
  // The coordinator knows the bucket. Either it is new and has not reached this node yet, or it was removed and the
  // coordinator does not know that yet.
  throw new KvError(
    "write-unavailable",
    `node '${self}', which orders the writes of this key, does not know the bucket, which was just created or removed; nothing was written`,
    { needed: w, acked: 0, writeId: write.identity.writeId },
  );
}

export function planOf(
  { action, key, write, w, step }: SequencerRequest,
  properties: Bucket,
  { layout, mirrors, version }: ClusterConfig,
  opContext: OperationContext,
): SequencerPlan {
  const replicas = layout.replicaSet(partitionOfRecordKey(key), properties);
  const needed = wOf({ w, action }, replicas);
  const bucketTtlSeconds = bucketTtlFor(write, properties);
  const hasTtl = (write.ttlSeconds ?? bucketTtlSeconds) !== undefined;
  const mirror = mirrorOfKey({ mirrors }, key);
  return {
    key,
    write,
    attempt: 1,
    preferenceList: replicas.list,
    extra: replicas.extra,
    w: needed,
    opContext,
    bucketTtlSeconds,
    leasing: hasTtl && properties.mode === "strong" ? leaseKindFor(write) : undefined,
    r: replicas.r,
    limits: limitsOf(mirror),
    action,
    step,
    keyId: latin1Text(key),
    properties,
    mirror,
    configVersion: version,
    needsLease: dependsOnConfig(needed, replicas),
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
function leaseKindFor({ condition, content }: ClientWrite): LeaseKind {
  if (!isConditional(condition)) return "plain";
  if (condition.lease === true || isLabelled(content?.contentType)) return "requested";
  return "inferred";
}

/** Called when a write starts. If it is too late for that, the write times out without sending anything. */
export function checkStart({ opContext }: SequencerPlan, startBy: Instant): void {
  if (opContext.isPast(startBy)) opContext.timeOut();
}

/**
 * The error for a write that its sequencer could not run, so that it certainly was not applied.
 *
 * @param why completes the sentence "the replica that sequences the write …"
 */
export function notSequenced(plan: SequencerPlan, why: string): KvError {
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
