import type { Mode } from "../buckets/bucket.ts";
import { NO_LIMITS, type TimestampLimits } from "../buckets/timestamp-limits.ts";
import { KvError, type Outcome } from "../errors.ts";
import { END_OF_TIME, type HlcTimestamp } from "../hlc.ts";
import type { BucketName } from "../ids.ts";
import { bucketOfRecordKey, type RecordKey } from "../record-key.ts";
import { versionWithTtl, type KvRecord } from "../version/record.ts";
import { isExpired } from "../version/version.ts";

// A mirror replicates one bucket asynchronously between two independent clusters, the sites. The other site is the
// peer. In a one-way mirror the source accepts writes and the target is read-only; in a two-way mirror both accept
// writes. A promotion makes the target the source: a planned one with the source's help, a forced one without it. A
// reseed replaces one site's copy with a new one from its peer.
//
// This file has the state that each site stores for a mirror, its half, and what that state means for the rest of the
// node: whether the bucket can be read and written, and which of its tombstones can be collected. `transitions.ts` has
// the changes of state. See docs/design/015-mirrors.md.
//
// A sending site keeps each tombstone until its peer has it. If they take too much space, the site detaches: it gives
// up on the peer and collects them.

export type MirrorRole = "source" | "target" | "two-way";

/**
 * The usual sequences are:
 *
 *     the site with the data                waiting → active
 *     a site that gets a new copy           joining → clearing → copying → active
 *     the target of a planned promotion     active → promoting → active, as the source
 *     its source                            active → demoting → active, as the target
 *     the target of a forced promotion      active → waiting, as a source
 *     its source, once it learns of that    active → diverged
 */
export type MirrorPhase =
  /** This site accepts writes, and waits for a peer to join. */
  | "waiting"
  /** This site asks the peer for a new copy. */
  | "joining"
  /** This site's members delete its old copy. */
  | "clearing"
  /** The new copy is incomplete. */
  | "copying"
  | "active"
  /** The target and the source, respectively, during a planned promotion. */
  | "promoting"
  | "demoting"
  /** This site may have writes that the peer lacks. It is read-only until an operator reseeds it. */
  | "diverged"
  /** The mirror is gone, but `inbound` and `timestampFloor` apply until the GC watermark has passed them. */
  | "removed";

/**
 * Keeps deleted values from coming back through a mirror. Tombstone GC normally relies on the write fence, below which
 * replicas reject writes. Mirrored records can be of any age and must pass it, so a receiving bucket has this second
 * fence, and collects tombstones only up to `settled`.
 */
export interface InboundFence {
  /** `fence` when this site began to receive. A missing version up to here is never taken for a late write. */
  readonly start: HlcTimestamp;
  /** Everything that the peer's clients wrote up to this timestamp is on a quorum here, and is not applied again. */
  readonly fence: HlcTimestamp;
  /** An earlier `fence`, up to which all replicas, not only a quorum, are equal. It caps the bucket's GC watermark. */
  readonly settled: HlcTimestamp;
  /**
   * Once the cluster GC watermark is here, all replicas have been compared since `fence` rose, so `settled` advances to
   * it. `fence` does not rise meanwhile (`Controller.advance`).
   */
  readonly settlesAt?: HlcTimestamp | undefined;
}

/**
 * Lets the reseed of a two-way mirror decide whether a key that only the peer has was deleted here or never arrived. A
 * detached site has collected the tombstones that would show it. So a missing value counts as deleted if this site may
 * have had it: the value is no newer than `upTo`, or was written here (`directories`). Empty unless it has detached.
 */
export interface CollectedDeletes {
  /** This site may have received any value up to this timestamp. */
  readonly upTo: HlcTimestamp;
  /** How the actor ids of this site begin: with the id of a data directory, or with `temporaryActorPrefix`. */
  readonly directories: readonly string[];
}

/**
 * What the new source records about the old source's change feed in a planned promotion, so that subscribers of that
 * feed can bring their cursors here (`core/changes/handover.ts`).
 */
export interface Handover {
  /** The epoch that the promotion began. */
  readonly epoch: number;
  /** Identifies the feed in its cursors: the version of the old source's configuration that enabled it. */
  readonly since: number;
  /** The old source had collected no tombstone above this timestamp. */
  readonly collectedUpTo: HlcTimestamp;
}

/** One site's half of a mirror, as stored in its cluster configuration. */
export interface Mirror {
  /** Random, so that a rebuilt cluster or a mirror that was added again is not mistaken for the peer. */
  readonly id: string;
  /** Names this cluster's bucket, so the peer recognises it if the mirror is added again. Absent in release 0.7.0. */
  readonly site?: string | undefined;
  readonly role: MirrorRole;
  readonly phase: MirrorPhase;
  /** Counts the changes of `phase` and `isDetached`. */
  readonly revision: number;
  /** Raised by every promotion and reseed. Records flow only between sites of the same epoch. */
  readonly epoch: number;
  readonly peerUrls: readonly string[];
  /** The `id` of the peer's half. This site exchanges records with no other. */
  readonly peerId?: string | undefined;
  /**
   * The `peerId` of a peer that has reported `knowsCurrentIds`. Without it, a node of 0.12.0 derives other write ids
   * from an `Idempotency-Key` than this release does (`membership/peer-rejection.ts`).
   */
  readonly upgradedPeerId?: string | undefined;
  /** When a node of 0.12.0 changed those ids for this mirror, by its wall clock. */
  readonly idsSwitchedAtMs?: number | undefined;
  /** The user that this site's token stands for at the peer. The peer learns it by its polls. */
  readonly userAtPeer?: string | undefined;
  /** The peer's `userAtPeer`: the only reader that is sent expired values (`expired-values.ts`). */
  readonly peerUser?: string | undefined;
  /** The cluster identity in the cursors of the peer's change feed, so that they can be recognised here. */
  readonly peerIdentity?: string | undefined;
  readonly handover?: Handover | undefined;
  /** The `site` of the peer's half. */
  readonly peerSite?: string | undefined;
  /** The peer's `revision` to which this site last reacted. A polled state that is no newer causes no reaction. */
  readonly peerRevision: number;
  /** The peer has acknowledged every tombstone up to this timestamp. Later ones are kept for it. */
  readonly peerFence: HlcTimestamp;
  /** Set by an operator. No records flow, but `isSending` stays true and tombstones are kept. */
  readonly isPaused: boolean;
  /** This site has stopped keeping tombstones for the peer. No records flow until one of the sites is reseeded. */
  readonly isDetached: boolean;
  /** This site, or its peer, was restored from older data directories, and has not been reseeded or promoted since. */
  readonly isRestored?: boolean | undefined;
  readonly isPeerRestored?: boolean | undefined;
  /**
   * As a target, this site refuses reads of `strong` keys, whose clients rely on current values. It is set whenever a site
   * becomes a target. The stored mirrors of earlier releases lack it, and serve those reads.
   */
  readonly refusesStaleReads?: boolean | undefined;
  /** The size of the tombstones and expired values that a member keeps for the peer before it detaches. */
  readonly retainedBytesMax: number;
  /**
   * Client writes get a timestamp above this. Otherwise the peer's inbound fence could drop them, or a lock could get a
   * lower fencing token than one that the peer has issued.
   */
  readonly timestampFloor: HlcTimestamp;
  readonly inbound?: InboundFence | undefined;
  /** Where the peer starts in this site's change feed; undefined: with a snapshot. */
  readonly startCursor?: string | undefined;
  /**
   * Two-way only. The peer began as a copy of this site, so all its values up to this timestamp came from here. It is
   * one input to `CollectedDeletes.upTo`.
   */
  readonly seededUpTo?: HlcTimestamp | undefined;
  /** Set if this site is `joining` for a reseed, even one-way, and so has an old copy. Absent on its first join. */
  readonly collected?: CollectedDeletes | undefined;
  /**
   * Set in the first stage of `clearing`, which waits for requests on the old copy to end before it deletes that. A
   * read repair in flight could otherwise store an old record after the deletion.
   */
  readonly keepsOldCopy?: boolean | undefined;
  /**
   * The copy had every write up to this time, in Unix milliseconds, at the last promotion or when it was first
   * complete.
   */
  readonly completeUpToMs?: number | undefined;
  /** When this site last changed from a target to accepting writes, by its wall clock. */
  readonly promotedAtMs?: number | undefined;
  /** On a diverged source: the `promotedAtMs` of the peer that has replaced it, for `kv mirror` commands. */
  readonly peerPromotedAtMs?: number | undefined;
  /** After a planned promotion: `completeUpToMs` by the old source's clock, for its use. Not part of `handover`. */
  readonly handoverMs?: number | undefined;
  /**
   * Once a paired one-way mirror is `removed`: whether this site had the writes. The entry then stays until the bucket
   * is removed or gets another mirror, so that clients can tell the current copy from the superseded one.
   */
  readonly wasWritable?: boolean | undefined;
  /** While promoting: the id that the buckets of one promotion share, and their number. Absent for a single bucket. */
  readonly promotion?: { readonly id: string; readonly size: number } | undefined;
}

export interface MirrorConfig {
  readonly mirrors?: ReadonlyMap<BucketName, Mirror> | undefined;
}

/** Unlike `mirrorOf`, this includes a removed mirror, whose fence and floor still apply. */
export function mirrorOfKey({ mirrors }: MirrorConfig, key: RecordKey): Mirror | undefined {
  return mirrors?.get(bucketOfRecordKey(key));
}

/** The bucket's mirror, unless it was removed. */
export function mirrorOf({ mirrors }: MirrorConfig, bucket: BucketName): Mirror | undefined {
  const mirror = mirrors?.get(bucket);
  return mirror?.phase === "removed" ? undefined : mirror;
}

/** The mirrors that become writable together with this one, itself included. Empty unless it is being promoted. */
export function promotedWith(
  { mirrors = new Map() }: MirrorConfig,
  bucket: BucketName,
): ReadonlyMap<BucketName, Mirror> {
  const local = mirrors.get(bucket);
  if (local?.phase !== "promoting") return new Map();
  if (local.promotion === undefined) return new Map([[bucket, local]]);
  return new Map([...mirrors].filter(([, { promotion }]) => promotion?.id === local.promotion?.id));
}

export function isWritable(mirror: Mirror | undefined): boolean {
  if (mirror === undefined || mirror.phase === "removed") return true;
  return mirror.role !== "target" && (mirror.phase === "active" || mirror.phase === "waiting");
}

/**
 * Whether the record has a lease that has expired by the clock, and that this read-only site must therefore hide. On a
 * writable site a lease stays visible until its tombstone is written. A target cannot write one, and its source may be
 * down, so the lease would be visible for ever. Hiding stores nothing, so after a promotion the lease still lasts until
 * it has also expired by the replicas' monotonic timers.
 */
export function hidesExpiredLease(
  mirror: Mirror | undefined,
  record: KvRecord | undefined,
  clock: HlcTimestamp,
): boolean {
  const version = isWritable(mirror) ? undefined : versionWithTtl(record);
  return version !== undefined && isExpired(version, clock);
}

/** Whether the reseed of a two-way mirror discards one site's changes instead of merging them. */
export function cannotMerge(
  mode: string | undefined,
  local: Mirror,
  peer: Mirror | undefined,
): boolean {
  // A detached site has pruned the version vectors that show which of its peer's siblings it has superseded.
  const isDetached = local.isDetached || peer?.isDetached === true;
  return mode === "siblings" && local.role === "two-way" && isDetached;
}

export function isSending({ role, phase, isDetached }: Mirror): boolean {
  return role !== "target" && !isDetached && (phase === "active" || phase === "demoting");
}

export function isReceiving({ role, phase, isDetached }: Mirror): boolean {
  if (role === "source" || isDetached) return false;
  return phase === "copying" || phase === "active" || phase === "promoting";
}

/** Whether the members are deleting the bucket's records, to make room for a new copy. */
export function isPurging(mirror: Mirror | undefined): boolean {
  return mirror?.phase === "clearing" && mirror.keepsOldCopy !== true;
}

/**
 * Whether tombstones are kept for the peer. A diverged site sends nothing but keeps them too: a reseed first saves the
 * keys that differ to a file, which must include this site's deletes.
 */
export function retainsTombstones({ role, phase, isDetached }: Mirror): boolean {
  return role !== "target" && !isDetached && phase !== "waiting" && phase !== "removed";
}

/** Caps a GC watermark for a bucket that may still receive older records. The sweeper also applies `peerFence`. */
export function bucketWatermark(mirror: Mirror | undefined, watermark: HlcTimestamp): HlcTimestamp {
  const settled = mirror?.inbound?.settled;
  return settled !== undefined && settled < watermark ? settled : watermark;
}

/**
 * All that an `lww` or `siblings` write needs to know of the bucket's mirror:
 *
 * - It goes above the floor, because the peer may have used the timestamps up to there, or stopped accepting them.
 * - Nothing is collected above the settled inbound fence, because the peer may still send older records.
 * - A version vector is pruned only up to `peerFence`. An actor's entry is the only proof that its earlier versions
 *   were deleted, so like a tombstone it stays until the peer has it.
 */
export function limitsOf(mirror: Mirror | undefined): TimestampLimits {
  if (mirror === undefined) return NO_LIMITS;
  const { peerFence, timestampFloor } = mirror;
  const collectUpTo = bucketWatermark(mirror, END_OF_TIME);
  const pruneUpTo = retainsTombstones(mirror) && peerFence < collectUpTo ? peerFence : collectUpTo;
  return { writeAbove: timestampFloor, collectUpTo, pruneUpTo };
}

/** {@link bucketWatermark} for the key's bucket. */
export function keyWatermark(
  config: MirrorConfig,
  key: RecordKey,
  watermark: HlcTimestamp,
): HlcTimestamp {
  return bucketWatermark(mirrorOfKey(config, key), watermark);
}

/** @throws KvError `bucket-not-ready` if the copy is incomplete, so that existing keys would appear absent */
export function checkReadable({ mirrors }: MirrorConfig, bucket: BucketName): void {
  const mirror = mirrors?.get(bucket);
  if (mirror === undefined || hasReadableCopy(mirror)) return;
  const detail = `bucket '${bucket}' is still being copied from ${mirror.peerUrls.join(", ")}; use that site until 'kv mirror status' shows that the copy is complete`;
  throw new KvError("bucket-not-ready", detail);
}

function hasReadableCopy({ phase, collected }: Mirror): boolean {
  // A site that joins for a reseed (`collected` is set) can still serve its old copy. On its first join it has none.
  if (phase === "joining") return collected !== undefined;
  return phase !== "clearing" && phase !== "copying";
}

/**
 * The error for a client's read of a `strong` key, if the other site takes the writes, or may. A client
 * that only reads would otherwise never notice that it gets old values. Listings and the change feed still work, because
 * a backup must be able to save the writes that only this site has.
 */
export function outdatedCopyRefusal(
  config: MirrorConfig & { readonly buckets: ReadonlyMap<BucketName, { readonly mode: Mode }> },
  bucket: BucketName,
): KvError | undefined {
  const mirror = config.mirrors?.get(bucket);
  if (mirror === undefined || isWritable(mirror)) return undefined;
  if (config.buckets.get(bucket)?.mode !== "strong") return undefined;
  const refusal = (cause: string, advice = ""): KvError =>
    new KvError(
      "bucket-read-only",
      `${cause}; send reads and writes to ${mirror.peerUrls.join(", ")}${advice}`,
    );
  if (mirror.phase === "diverged" || mirror.phase === "joining")
    return refusal(`this site's copy of '${bucket}' is out of date until it is reseeded`);
  // The peer accepts writes before this site learns that the promotion is complete.
  if (mirror.phase === "demoting") return refusal(`the mirror of '${bucket}' is being promoted`);
  if (mirror.refusesStaleReads !== true) return undefined;
  return refusal(
    `this site is not the source of '${bucket}', so its values can be out of date`,
    `, or allow stale reads here with 'kv mirror set ${bucket} --stale-reads allow'`,
  );
}

/** @throws KvError `bucket-read-only` with this outcome */
export function checkWritable(config: MirrorConfig, bucket: BucketName, outcome: Outcome): void {
  const mirror = config.mirrors?.get(bucket);
  if (mirror === undefined || isWritable(mirror)) return;
  const peer = mirror.peerUrls.join(", ");
  const detail =
    mirror.phase === "demoting"
      ? `bucket '${bucket}' is read-only, because its mirror at ${peer} is being promoted; send writes there`
      : `bucket '${bucket}' is a read-only mirror; send writes to its source at ${peer}`;
  throw new KvError("bucket-read-only", detail, { outcome });
}

export function mirrorRefused(detail: string): KvError {
  return new KvError("mirror-refused", detail);
}

/** @param site the subject of the message */
export function outdatedSite(site: string): KvError {
  return mirrorRefused(
    `${site} is not finalised at release 0.12.0 or later; upgrade it, and run 'kv upgrade finalise' there`,
  );
}
