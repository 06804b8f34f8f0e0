import { timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import type { ActorId, WriteId } from "../ids.ts";

// A version is what one write stores for a key. A record (`record.ts`) holds a key's version, or several in a
// `siblings` bucket, together with what the bucket's mode needs to merge them.

/** Limit on a stored Content-Type or Content-Encoding, in characters. */
export const CONTENT_HEADER_LENGTH_MAX = 255;
/** Longest lifetime that a version may be given: ten years. */
export const TTL_SECONDS_MAX = 10 * 366 * 24 * 3_600;

/** A TTL in whole milliseconds, at least 1. */
export function ttlMsOf(ttlSeconds: number): number {
  return Math.max(1, Math.round(ttlSeconds * 1_000));
}

/** What a client stores: opaque bytes and how to read them. */
export interface Content {
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
}

/** Distinguishes any two versions of a key for clients. Attempts of the same write differ in their timestamps. */
export interface VersionIdentity {
  readonly timestamp: HlcTimestamp;
  readonly writeId: WriteId;
}

/**
 * One write of one key. The pair of actor and timestamp is unique, and is called its dot. `content` is undefined in a
 * tombstone.
 */
export interface Version extends VersionIdentity {
  readonly actor: ActorId;
  readonly content: Content | undefined;
  /** The time from which the version counts as absent, in Unix milliseconds; undefined if it never expires. */
  readonly expiresAt: number | undefined;
  /** Only in `strong` buckets, and only with `expiresAt`. */
  readonly lease?: Lease | undefined;
  /** Only in a bucket with a history. */
  readonly origin?: Origin | undefined;
  /** Only in the record of a history entry (`key-history/entry.ts`). */
  readonly isReplaced?: boolean | undefined;
}

/** Where a version comes from (docs/design/024-key-history.md). */
export interface Origin {
  /** undefined if the cluster has no users. */
  readonly user: string | undefined;
  /** The versions that it replaced. `lww` versions name none, because their timestamps order them. */
  readonly replaces: readonly VersionRef[];
  /** The `strong` version that it replaced had expired, perhaps so long ago that its entry is gone. */
  readonly followsExpiry?: boolean | undefined;
  /** A `strong` tombstone that no client has asked for, as when a rejected transaction is noted on an absent key. */
  readonly isPlaceholder?: boolean | undefined;
  /** Only in an entry: the disk had no room for its value. */
  readonly isValueDropped?: boolean | undefined;
}

/** Names a version of a known key. The tag is a hash of its actor and write id. */
export interface VersionRef {
  readonly timestamp: HlcTimestamp;
  readonly tag: number;
}

/**
 * The TTL of a `strong` version as a duration, which replicas measure on their monotonic clocks. `expiresAt` alone is
 * wrong as soon as wall clocks are set (docs/design/012-leases.md).
 */
export interface Lease {
  /** Identifies the write that started the lease. A later version that keeps the expiry keeps the lease too. */
  readonly id: string;
  readonly ms: number;
  /** A client may rely on it for mutual exclusion, so no wall clock may end it while a replica has its timer. */
  readonly isExclusive: boolean;
}

/**
 * Whether the version has expired at this reading of a hybrid logical clock. Replicas store, compare and merge
 * an expired version like any other; only what a reader sees changes.
 */
export function isExpired({ expiresAt }: Pick<Version, "expiresAt">, clock: HlcTimestamp): boolean {
  return expiresAt !== undefined && timestampOfMs(expiresAt) <= clock;
}
