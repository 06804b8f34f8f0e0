import type { BucketProperties } from "../buckets/bucket.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { isReceiving, type Mirror } from "./mirror.ts";
import type { SiteState } from "./site-messages.ts";
import { arePaired, enterPhase } from "./transitions.ts";

// What a mirror does after `node/maintenance/mirror/restore-check.ts` has found that this whole site was restored from
// older data directories. A target may be able to catch up from its old checkpoint. Otherwise the site becomes
// read-only until an operator either reseeds or promotes it.
//
// `local` is this site's state of the mirror, and `peer` the other site's. A site's `revision` counts its changes of
// phase, and its `peerRevision` is the other site's revision to which it last reacted.

/**
 * Whether this is a target whose source still has every tombstone that the restored copy lacks. Otherwise, a key that
 * was deleted after the backup would stay here for ever.
 */
export function canCatchUp(
  local: Mirror,
  { complete, watermark }: Checkpoint,
  properties: BucketProperties | undefined,
  peer: SiteState,
): boolean {
  if (local.role !== "target" || peer.mirror.role !== "source") return false;
  if (!isReceiving(local) || !arePaired(local, peer.mirror)) return false;
  // If the restore took this site from revision 7 back to 5, the source would ignore its next two changes as stale.
  if (local.revision < peer.mirror.peerRevision) return false;
  // The source keeps every tombstone above `peerFence` for this site, and this site has everything up to `watermark`.
  if (watermark >= peer.mirror.peerFence) return true;
  // What follows assumes that this site catches up soon, but an operator may leave the mirror paused for any time.
  if (local.isPaused || peer.mirror.isPaused) return false;
  // The source no longer keeps the missing tombstones for the mirror, but its change feed does for
  // `deletesKeptSeconds`. Half of that time must be left to catch up: with 7 days, the restored copy must be complete
  // up to 3.5 days ago. A `siblings` bucket never qualifies, because the feed does not keep its version vectors.
  const keptSeconds = [properties, peer.properties].map((each) => each?.deletesKeptSeconds ?? 0);
  const keptSinceMs = peer.wallMs - (1_000 * Math.min(...keptSeconds)) / 2;
  return peer.properties.mode !== "siblings" && (complete?.senderMs ?? 0) >= keptSinceMs;
}

/**
 * Makes the restored site read-only, so that it neither overwrites the later writes, which only the peer still has, nor
 * grants a lock twice.
 */
export function markRestored(local: Mirror, peer: SiteState): Mirror {
  // Continue above the last revision to which the peer has reacted, or it would ignore this site's changes as stale.
  const revision = Math.max(local.revision, peer.mirror.peerRevision);
  return enterPhase({ ...local, revision }, "diverged", {
    isRestored: true,
    peerRevision: 0,
    // For the status: up to when the peer's copy of this site's writes is complete.
    ...(local.role === "source" && {
      completeUpToMs:
        peer.checkpoint.complete?.senderMs ?? peer.mirror.handoverMs ?? peer.mirror.completeUpToMs,
    }),
  });
}

/** Whether the site was restored, and its reseed has not begun. */
export function needsOperator({ isRestored, phase }: Mirror): boolean {
  return isRestored === true && phase === "diverged";
}

/** The problem that both sites report until the restored one is reseeded or promoted. */
export function restoreProblem(
  bucket: string,
  local: Mirror,
  peer: Mirror | undefined,
): string | undefined {
  const isHere = needsOperator(local);
  if (!isHere && local.isPeerRestored !== true) return undefined;
  if (peer !== undefined && peer.id !== local.peerId) return undefined;
  const site = isHere ? "this site" : "the peer";
  const atRestored = isHere ? "here" : "at the peer";
  const atOther = isHere ? "at the peer" : "here";
  const other = isHere ? peer : local;

  const reseed = `'kv mirror reseed ${bucket} --save FILE --yes' ${atRestored}, and re-apply the unreplicated writes from its file`;
  let advice: string;
  if (isGettingNewCopy(other)) {
    // A reseed from that site is unsafe: it may have only part of the keys, yet still have later writes that it has
    // not deleted.
    advice = `the copy ${atOther} was being made or replaced, so either site may lack keys. Run 'kv mirror rm ${bucket} --yes' at both sites, which keeps their keys, compare them, and add the mirror again with --replace at the one that should follow`;
  } else if (local.role === "two-way") {
    advice = `run ${reseed}`;
  } else {
    advice = `run 'kv mirror promote ${bucket} --force --yes' ${atOther} if that site is read-only, then ${reseed}`;
  }
  return `${site} was restored from older data directories, and lacks later writes; ${advice}. See 'Restored sites' in docs/operate/failover.md`;
}

function isGettingNewCopy(mirror: Mirror | undefined): boolean {
  const phase = mirror?.phase;
  return phase === "joining" || phase === "clearing" || phase === "copying";
}
