import {
  identityOfCursor,
  parseCursor,
  feedVersionOfCursor,
  type ChangeCursor,
  type CursorScope,
} from "./change-cursor.ts";
import { timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import type { Checkpoint } from "../mirror/checkpoint.ts";
import type { Handover, Mirror } from "../mirror/mirror.ts";
import type { SiteState } from "../mirror/site-messages.ts";

// Lets change feed subscribers move to another cluster and keep their copy of the bucket.
//
// Say that A was a mirror's source, and B takes over in a planned promotion. A cursor normally works only in the
// cluster that issued it, so a subscriber of A would have to start again with an empty copy. Instead:
//
// 1. During the promotion, B records which feed it takes over (`handoverFrom`).
// 2. When the subscriber brings its cursor to B, B checks it against that record (`handedOverCursor`).
// 3. The cursor's positions in A's logs mean nothing on B. So B sends a snapshot that includes tombstones, and the
//    subscriber applies it to the copy that it has.
//
// See docs/design/015-mirrors.md.

/**
 * The other site's cluster identity, by which this site recognises that site's cursors. It is read from one of those
 * cursors. If that has no identity in it, the one that is already stored is kept.
 */
export function peerIdentityOf(local: Mirror, cursor: string | undefined): string | undefined {
  return identityOfCursor(withoutPartition(cursor)) ?? local.peerIdentity;
}

/**
 * What the target records about the source's feed when it has received the source's last write. `since` identifies that
 * feed: it is the version of the source's cluster configuration that enabled it, not a time. Every promotion raises the
 * mirror's epoch, and the handover is valid only in the epoch that this promotion is about to begin.
 *
 * @param checkpoint the target's progress in the source's feed, at the end of the logs of the read-only source
 */
export function handoverFrom(source: SiteState, checkpoint: Checkpoint): Handover | undefined {
  const since = feedVersionOfCursor(withoutPartition(checkpoint.cursor));
  if (since === undefined) return undefined;
  const keptMs = 1_000 * source.properties.deletesKeptSeconds;
  const oldEnoughUpTo = timestampOfMs(Math.max(0, source.wallMs - keptMs));
  // The source keeps a tombstone until the target has it (`watermark`), and for at least `deletesKeptSeconds`. So
  // this is an upper bound on what it has collected. An overestimate is safe: it can only reject a usable cursor.
  const collectedUpTo = Math.min(checkpoint.watermark, oldEnoughUpTo) as HlcTimestamp;
  return { epoch: checkpoint.epoch + 1, since, collectedUpTo };
}

/**
 * Parses a cursor that the old source issued.
 *
 * A snapshot with tombstones repairs the subscriber's copy only under two conditions:
 *
 * - This site has every version that the subscriber has seen, or a newer one. That holds after a planned promotion,
 *   until the mirror's next epoch. After a forced one, the subscriber may have a key that never arrived here, and no
 *   tombstone would remove it.
 * - This site has every delete that the subscriber has not seen. That fails if the old source had collected a tombstone
 *   that the subscriber had yet to receive, before this site copied the bucket.
 *
 * @returns undefined if the cursor is not from the old source, or a condition fails
 * @throws KvError `cursor-invalid`
 */
export function handedOverCursor(
  { mirror, ...scope }: CursorScope & { readonly mirror: Mirror | undefined },
  text: string,
): ChangeCursor | undefined {
  if (mirror === undefined) return undefined;
  const { handover, peerIdentity } = mirror;
  if (handover === undefined || handover.epoch !== mirror.epoch) return undefined;
  if (peerIdentity === undefined || identityOfCursor(text) !== peerIdentity) return undefined;
  // Parse it as the old source would. `parseCursor` takes the cluster's identity from `finalisation`.
  const { finalisation } = scope.clusterConfig;
  if (!finalisation) return undefined;
  const clusterConfig = { finalisation: { ...finalisation, identity: peerIdentity } };
  const cursor = parseCursor({ ...scope, clusterConfig }, text);
  const isSameFeed = cursor.since === handover.since;
  return isSameFeed && needsDeletesAbove(cursor) >= handover.collectedUpTo ? cursor : undefined;
}

/**
 * A subscriber has all changes up to its cursor's `deliveredUpTo`. One that is still in its initial snapshot began with
 * an empty copy, so it never had the keys that were deleted up to the snapshot's own `deliveredUpTo`.
 */
function needsDeletesAbove({ deliveredUpTo, snapshot }: ChangeCursor): HlcTimestamp {
  const isInInitialSnapshot = snapshot !== undefined && !snapshot.hasCopy;
  return isInInitialSnapshot ? snapshot.deliveredUpTo : deliveredUpTo;
}

/** A checkpoint's cursor ends with a dot and a partition. */
function withoutPartition(cursor = ""): string {
  return cursor.replace(/\.\d+$/, "");
}
