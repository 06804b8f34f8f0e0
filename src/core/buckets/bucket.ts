import { KvError } from "../errors.ts";
import { parseBucketName, type BucketName } from "../ids.ts";

/** How versions of one key become one record; fixed when the bucket is created. */
export const MODES = ["lww", "siblings", "strong"] as const;
export type Mode = (typeof MODES)[number];
/**
 * What a write without a causal context does in a `siblings` bucket. `overwrite`: it supersedes the versions that exist
 * when it starts. `sibling`: a put becomes another sibling, and a delete is rejected. `refuse`: it is rejected.
 */
export type BlindWrites = "overwrite" | "sibling" | "refuse";
/** `sync`: acknowledged after fsync on W replicas. `async`: after the write to W operating systems. */
export type Durability = "sync" | "async";

/**
 * What a read does when its replicas disagree. `blocking`: it responds only once later reads cannot miss the newest
 * version. `background`: it responds immediately, and a later read may return an older version.
 */
export type ReadRepair = "blocking" | "background";

export interface BucketProperties {
  readonly mode: Mode;
  /** N: replicas of each key. */
  readonly n: number;
  /** R: replicas that must respond to a read. */
  readonly r: number;
  /** W: replicas that must acknowledge a write. */
  readonly w: number;
  readonly durability: Durability;
  readonly readRepair: ReadRepair;
  /** Default TTL for writes that set none; undefined: they do not expire. */
  readonly ttlSeconds: number | undefined;
  readonly valueBytesMax: number;
  /** Approximate limit on the size of all keys and values, without replicas; undefined: none. */
  readonly quotaBytes: number | undefined;
  /** `siblings` buckets only. */
  readonly blindWrites: BlindWrites;
  /** `siblings` buckets only: a write that would leave its key with more siblings is rejected. */
  readonly siblingsMax: number;
  readonly changes: "off" | "on";
  /** How long tombstones are kept, and so how long a subscriber can be disconnected without needing a new snapshot. */
  readonly deletesKeptSeconds: number;
  /** How long a version is kept after it was replaced; undefined: the bucket has no history. */
  readonly historySeconds?: number | undefined;
  /** How many leading segments of a key are its partition key; undefined: the entire key places it. */
  readonly partitionSegments?: number | undefined;
}

export function bucketNotFound(name: BucketName): KvError {
  return new KvError("bucket-not-found", `bucket '${name}' was never created, or was removed`);
}

export const DEFAULT_BUCKET: BucketName = parseBucketName("default");
export const VALUE_BYTES_MAX = 1024 * 1024;
/** The limit for a write that waits until its key is absent, as for a lock: its value stays in memory meanwhile. */
export const WAITING_VALUE_BYTES_MAX = 16 * 1024;
export const SIBLINGS_MAX = 32;

export function majority(n: number): number {
  return Math.floor(n / 2) + 1;
}
