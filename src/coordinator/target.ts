import { bucketNotFound, majority } from "../core/buckets/bucket.ts";
import { checkModeCompatibility, type ModeChoices } from "../core/buckets/mode-compatibility.ts";
import { KvError } from "../core/errors.ts";
import type { BucketName, Key, NodeId } from "../core/ids.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { Bucket, ReplicaSet } from "../core/layout/replica-set.ts";
import { partitionOfRecordKey, recordKey, type RecordKey } from "../core/record-key.ts";
import type { Placement, QuorumChoice } from "../ports/operations.ts";
import { checkReadable, type Mirror } from "../core/mirror/mirror.ts";
import { coveringR } from "../core/buckets/quorum-transition.ts";

// Routing: looks up a request's bucket, replicas and quorum size in the cluster configuration, before any replica is
// contacted.

/** A key's bucket and replicas, resolved from the cluster configuration. */
export interface Target {
  readonly properties: Bucket;
  /** The storage key, made of partition, bucket and the client's key. */
  readonly key: RecordKey;
  /** The replicas with their N, R and W. `preferenceList` and `extra` are shortcuts to its `list` and `extra`. */
  readonly replicas: ReplicaSet;
  readonly preferenceList: readonly NodeId[];
  readonly extra: number;
  /** The number of the layout from which the replicas were taken. */
  readonly epoch: number;
  /** Set if the bucket is replicated to or from another cluster. */
  readonly mirror?: Mirror | undefined;
}

interface BucketRequest extends ModeChoices {
  readonly bucket: BucketName;
}

/** @throws KvError as {@link bucketFor} */
export function targetOf(
  config: ClusterConfig,
  request: BucketRequest & { readonly key: Key },
): Target {
  const properties = bucketFor(config, request);
  const address = recordKey(request.bucket, request.key, properties.partitionSegments);
  const { layout } = config;
  const replicas = layout.replicaSet(partitionOfRecordKey(address), properties);
  const { list: preferenceList, extra } = replicas;
  const epoch = layout.epoch.number;
  const mirror = config.mirrors?.get(request.bucket);
  return { properties, key: address, replicas, preferenceList, extra, epoch, mirror };
}

/**
 * Where the key is stored, with each replica as a full member instead of an id.
 *
 * @throws KvError `bucket-not-found`, `bucket-not-ready`
 */
export function placementOf(config: ClusterConfig, bucket: BucketName, key: Key): Placement {
  const { layout } = config;
  const { properties, key: address, preferenceList } = targetOf(config, { bucket, key });
  return {
    partition: partitionOfRecordKey(address),
    epoch: layout.epoch,
    properties,
    preferenceList: preferenceList.map((node) => layout.member(node)),
  };
}

/**
 * Like {@link propertiesOf}, but also checks that the bucket can serve the request.
 *
 * @throws KvError `bucket-not-found`, `bucket-not-ready`, `bucket-mode-unfit`, `conditional-needs-strong-bucket`
 */
export function bucketFor(config: ClusterConfig, request: BucketRequest): Bucket {
  const properties = propertiesOf(config, request.bucket);
  // Rejects a bucket that is still being copied from another cluster, with `bucket-not-ready`.
  checkReadable(config, request.bucket);
  checkModeCompatibility(request.bucket, properties.mode, request);
  return properties;
}

/** @throws KvError `bucket-not-found` */
export function propertiesOf({ buckets }: ClusterConfig, bucket: BucketName): Bucket {
  const properties = buckets.get(bucket);
  if (properties !== undefined) return properties;
  throw bucketNotFound(bucket);
}

/**
 * R or W of one request: the client's choice, or else the bucket's. While a rebalance changes N, `quorum` and `all`
 * refer to the smaller of the old and the new N.
 *
 * @throws KvError `parameter-invalid`
 */
export function quorumOf(
  name: "r" | "w",
  choice: QuorumChoice | undefined,
  { properties, replicas }: Pick<Target, "properties" | "replicas">,
): number {
  if (choice === undefined) return replicas[name];
  // A number is validated against the bucket's N, and then capped at the N that applies to this partition now.
  const size = quorumSize(name, choice, properties.n);
  const chosen =
    typeof choice === "number" ? Math.min(size, replicas.n) : quorumSize(name, choice, replicas.n);
  return name === "r" ? coveringR(chosen, replicas) : chosen;
}

function quorumSize(name: "r" | "w", choice: QuorumChoice, n: number): number {
  if (choice === "one") return 1;
  if (choice === "quorum") return majority(n);
  if (choice === "all") return n;
  if (Number.isInteger(choice) && choice >= 1 && choice <= n) return choice;
  throw new KvError(
    "parameter-invalid",
    `${name} must be a number of replicas from 1 to ${n}, or 'one', 'quorum' or 'all', not ${choice}`,
  );
}
