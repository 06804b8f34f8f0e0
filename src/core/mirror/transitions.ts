import { assert } from "../assert.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { Checkpoint, Drained } from "./checkpoint.ts";
import {
  isReceiving,
  isSending,
  isWritable,
  type InboundFence,
  type Mirror,
  type MirrorPhase,
} from "./mirror.ts";
import type { SiteState } from "./site-messages.ts";

// Three rules keep a mirror's sites consistent:
//
// - Each promotion and reseed raises the mirror's epoch. Records flow only between sites of the same epoch.
// - A receiving site drops mirrored records with a timestamp up to its inbound fence, so that a late copy of a deleted
//   value cannot bring it back. The fence has settled once all of the site's replicas are equal up to it, and the site
//   collects tombstones only up to a settled fence.
// - A site's clients write with timestamps above its `timestampFloor`, so that the peer's fence does not drop them.
//
// This is the state machine of a mirror, as pure functions from a site's state to its next one. `local` is this site's
// state, and `peer` what it last polled from the other site: its `Mirror`, or a `SiteState`, which adds its clock and
// bucket properties. A site changes only its own state, for an operator or in reaction to the peer. The main sequences:
//
//     a new copy            the new site                  the site with the data
//                           joining               ──▶     active, in a new epoch (`acceptPeer`)
//                           clearing              ◀──
//                           copying, then active
//
//     a planned promotion   the target                    the source
//                           promoting             ──▶     demoting, and so read-only
//                           active, as source     ◀──     (once the target has its last write)
//                                                 ──▶     active, as target (`becomeTarget`)
//
// A site deletes its old copy in `clearing`, and receives the new one in `copying`. Outside these sequences, it is
// `waiting` (writable, and no peer replicates from it), `diverged` (read-only until a reseed) or `removed`.
//
// Each change of phase raises `revision`, and a reaction stores the peer's revision that caused it in `peerRevision`.
// So a delayed response cannot complete a promotion that was cancelled and started again.

/**
 * What a site must do about its peer's state:
 *
 * - `accept`: the peer is joining, so start a new epoch with it (`acceptPeer`).
 * - `clear`: the peer has accepted this site, so delete the old copy (`startClearing`).
 * - `demote`: the target is being promoted, so stop accepting writes (`startDemoting`).
 * - `cancel-demotion`: the target has left the promotion that this site responded to, so accept writes again.
 * - `follow`: the target has completed its promotion, so become its target (`becomeTarget`).
 * - `diverge`: the peer began a later epoch without this site, so become read-only until a reseed (`markDiverged`).
 */
type Reaction = "accept" | "clear" | "demote" | "cancel-demotion" | "follow" | "diverge";

/** @returns undefined if the peer is not paired with this site, or its state requires nothing */
export function reactionTo(local: Mirror, peer: Mirror): Reaction | undefined {
  // A node of the peer may respond from an older configuration.
  const isStale = peer.id === local.peerId && peer.revision <= local.peerRevision;
  if (peer.peerId !== local.id || isStale) return undefined;
  // A joining peer may be a new one, so its id is not checked. A demoting site must first become writable again.
  if (peer.phase === "joining") {
    if (local.phase === "demoting") return "cancel-demotion";
    return isWritable(local) ? "accept" : undefined;
  }
  if (peer.id !== local.peerId) return undefined;
  if (local.phase === "joining") return isResponseTo(local, peer) ? "clear" : undefined;
  if (local.phase === "clearing" || local.phase === "diverged") return undefined;
  // The peer has moved on. Unless this site has handed over to it, this site may have writes that the peer lacks.
  if (peer.epoch > local.epoch) return hasHandedOver(local, peer) ? "follow" : "diverge";
  if (peer.epoch < local.epoch || local.role !== "source") return undefined;
  // This is the source, in the peer's epoch. The peer's state is newer than the one that started a demotion, and has
  // no new epoch, so that promotion did not complete.
  if (local.phase === "demoting") return "cancel-demotion";
  return peer.phase === "promoting" && canReplicate(local, peer) ? "demote" : undefined;
}

/** Whether the peer has become active in reaction to this site's current phase, and not to an earlier one. */
function isResponseTo(local: Mirror, peer: Mirror): boolean {
  return peer.phase === "active" && peer.peerRevision === local.revision;
}

/** Whether the peer has completed the planned promotion for which this site is demoting. */
function hasHandedOver(local: Mirror, peer: Mirror): boolean {
  return local.phase === "demoting" && isResponseTo(local, peer) && peer.epoch === local.epoch + 1;
}

export function arePaired(local: Mirror, peer: Mirror): boolean {
  return local.peerId === peer.id && peer.peerId === local.id && local.epoch === peer.epoch;
}

/** Records that the paired peer is finalised. That is never undone, even if a node responds from an older configuration. */
export function withFinalPeer(local: Mirror, peer: SiteState): Mirror {
  const { id } = peer.mirror;
  const isNews =
    peer.knowsCurrentIds === true && local.peerId === id && local.upgradedPeerId !== id;
  return isNews ? { ...local, upgradedPeerId: id } : local;
}

export function canReplicate(sender: Mirror, receiver: Mirror): boolean {
  const isPaused = sender.isPaused || receiver.isPaused;
  return arePaired(sender, receiver) && isSending(sender) && isReceiving(receiver) && !isPaused;
}

/**
 * Enters a phase, and raises the revision. It clears `settlesAt`, so that the inbound fence settles only through a
 * comparison of the replicas that begins in the new phase, and `promotion`, which groups buckets promoted together.
 */
export function enterPhase(
  mirror: Mirror,
  phase: MirrorPhase,
  changes: Partial<Mirror> = {},
): Mirror {
  const inbound = mirror.inbound && { ...mirror.inbound, settlesAt: undefined };
  return {
    ...mirror,
    inbound,
    promotion: undefined,
    ...changes,
    phase,
    revision: mirror.revision + 1,
  };
}

/**
 * The fields with which a site begins to exchange records with its peer. `peerId` names the peer's mirror, and
 * `peerSite` its bucket, which outlives a mirror that is added again. The rest described the previous epoch:
 *
 * - `peerFence`: the peer had every tombstone up to it. `isDetached`: this site had stopped keeping tombstones for it.
 * - `isRestored`, `isPeerRestored`: a site had been restored from older data directories.
 * - `startCursor`, `completeUpToMs`, `handoverMs`: where and when the last promotion or first copy ended.
 * - `collected`, `seededUpTo`: with these, a two-way reseed tells keys that were deleted from keys that never arrived.
 */
function newEpoch(
  epoch: number,
  peer: Pick<Mirror, "site" | "revision"> & { readonly id: string | undefined },
): Partial<Mirror> {
  return {
    epoch,
    peerId: peer.id,
    peerSite: peer.site,
    peerRevision: peer.revision,
    peerFence: NO_TIMESTAMP,
    isDetached: false,
    isRestored: undefined,
    isPeerRestored: undefined,
    startCursor: undefined,
    completeUpToMs: undefined,
    handoverMs: undefined,
    collected: undefined,
    seededUpTo: undefined,
  };
}

/**
 * The inbound fence with which a site that already has data begins to receive. The site drops mirrored records up to
 * `start`, which could otherwise resurrect keys whose tombstones it has collected. `start` is the site's current
 * timestamp, which its GC watermark has not reached. The peer then writes only above that (`floorAbove`). `fence`
 * rises from there. `settled` caps the bucket's GC watermark, and only a comparison of replicas raises an existing one.
 */
function inboundFrom({ inbound }: Mirror, timestamp: HlcTimestamp): InboundFence {
  const start = highest(timestamp, inbound?.fence);
  return { start, fence: start, settled: inbound?.settled ?? start };
}

export function highest(...timestamps: readonly (number | undefined)[]): HlcTimestamp {
  return Math.max(NO_TIMESTAMP, ...timestamps.map((each) => each ?? 0)) as HlcTimestamp;
}

/**
 * The timestamp above which this site's clients must write. If the peer receives from this site, that is the start of
 * its inbound fence, or it would drop the writes. In a `strong` bucket it is also above the peer's timestamps, because
 * they serve as fencing tokens, which must keep growing.
 *
 * @param ceiling no record that this site has received has a higher timestamp
 */
function floorAbove(
  local: Mirror,
  { mirror: peer, properties, timestamp: peerTimestamp }: SiteState,
  ceiling?: HlcTimestamp,
): HlcTimestamp {
  let floor = highest(local.timestampFloor);
  if (properties.mode === "strong") floor = highest(floor, peerTimestamp, ceiling);
  // These peers receive on top of their own writes (`inboundFrom`). A new target's fence starts at 0 instead.
  const peerMayDrop = peer.role === "two-way" || peer.phase === "demoting";
  if (peerMayDrop) floor = highest(floor, peerTimestamp, peer.inbound?.start);
  return floor;
}

/** Accepts a joining peer in a new epoch. From now on, this site keeps its tombstones until the peer has them. */
export function acceptPeer(local: Mirror, peer: SiteState, timestamp: HlcTimestamp): Mirror {
  assert(isWritable(local), "only a writable site provides a new copy");
  // Only a peer that joins for a reseed has `collected`. It had a copy before, and may have granted locks on it.
  const mayHaveIssuedTokens =
    peer.properties.mode === "strong" && peer.mirror.collected !== undefined;
  return enterPhase(local, "active", {
    ...newEpoch(Math.max(local.epoch, peer.mirror.epoch) + 1, peer.mirror),
    ...(local.role === "two-way" && {
      inbound: inboundFrom(local, timestamp),
      // The peer starts from a copy of this site, so any value that it has up to this timestamp came from here.
      seededUpTo: highest(timestamp, peer.timestamp),
    }),
    ...(mayHaveIssuedTokens && { timestampFloor: floorAbove(local, peer) }),
  });
}

/**
 * The joining site, once the peer has accepted it.
 *
 * @param keepsOldCopy the bucket has records. They are purged only once the requests that use them have ended.
 */
export function startClearing(local: Mirror, peer: SiteState, keepsOldCopy: boolean): Mirror {
  assert(
    local.phase === "joining",
    "a copy is deleted only after this site has asked for a new one",
  );
  assert(isResponseTo(local, peer.mirror), "a copy is deleted only after the peer has accepted");
  return enterPhase(local, "clearing", {
    ...newEpoch(peer.mirror.epoch, peer.mirror),
    keepsOldCopy,
    inbound: { start: NO_TIMESTAMP, fence: NO_TIMESTAMP, settled: NO_TIMESTAMP },
    timestampFloor: floorAbove(local, peer),
  });
}

/** The source becomes read-only for a planned promotion, and prepares to receive from the new source. */
export function startDemoting(local: Mirror, peer: Mirror, timestamp: HlcTimestamp): Mirror {
  assert(local.role === "source" && arePaired(local, peer), "only a paired source is demoted");
  const inbound = inboundFrom(local, timestamp);
  return enterPhase(local, "demoting", { peerRevision: peer.revision, inbound });
}

/**
 * What a target needs for its promotion once it has drained the demoting source, that is, received its last write.
 *
 * @param startCursor where the old source will start to read this site's change feed
 */
export function drainResultOf(
  local: Mirror,
  peer: SiteState,
  ceiling: HlcTimestamp,
  startCursor: string,
): Drained {
  const timestampFloor = floorAbove(local, peer, ceiling);
  return {
    revision: local.revision,
    peerRevision: peer.mirror.revision,
    startCursor,
    timestampFloor,
  };
}

/** The target as the new source; undefined until it has drained the old one. */
export function completePromotion(
  local: Mirror,
  { drained, complete }: Checkpoint,
): Mirror | undefined {
  if (local.phase !== "promoting" || drained?.revision !== local.revision) return undefined;
  return enterPhase(local, "active", {
    ...newEpoch(local.epoch + 1, {
      id: local.peerId,
      site: local.peerSite,
      revision: drained.peerRevision,
    }),
    role: "source",
    startCursor: drained.startCursor,
    peerIdentity: drained.peerIdentity ?? local.peerIdentity,
    handover: drained.handover,
    // One moment, up to which this copy had every write: by this site's clock, and by the old source's.
    completeUpToMs: complete?.localMs,
    handoverMs: complete?.senderMs,
    timestampFloor: highest(local.timestampFloor, drained.timestampFloor),
  });
}

/** The old source, after a planned promotion. */
export function becomeTarget(local: Mirror, peer: SiteState): Mirror {
  assert(hasHandedOver(local, peer.mirror), "a source becomes a target only after its handover");
  return enterPhase(local, "active", {
    ...newEpoch(peer.mirror.epoch, peer.mirror),
    role: "target",
    refusesStaleReads: true,
    completeUpToMs: peer.mirror.completeUpToMs,
    timestampFloor: floorAbove(local, peer),
  });
}

/**
 * Makes this site read-only, because it may have writes that the peer lacks. A reseed first saves the keys that differ
 * to a file. The peer's id is recorded, so that the reseed then copies from the site that it compared with.
 */
export function markDiverged(local: Mirror, peer: Mirror): Mirror {
  // This may be another peer than before, with its own revisions. With 0, its next state does not count as stale.
  const pinned = { peerId: peer.id, peerSite: peer.site, peerRevision: 0 };
  if (local.role !== "source") return enterPhase(local, "diverged", pinned);
  // If the peer was promoted in this source's place, record when, and up to what time it had this site's writes.
  const wasReplaced = peer.id === local.peerId && peer.epoch > local.epoch;
  return enterPhase(local, "diverged", {
    ...pinned,
    completeUpToMs: wasReplaced ? (peer.handoverMs ?? peer.completeUpToMs) : undefined,
    peerPromotedAtMs: wasReplaced ? peer.promotedAtMs : undefined,
  });
}

/** Makes this site a writable source without the peer's consent. Writes that it has not received are lost. */
export function promoteByForce(
  local: Mirror,
  checkpoint: Checkpoint,
  timestampFloor: HlcTimestamp,
): Mirror {
  return enterPhase(local, "waiting", {
    role: "source",
    // The new epoch must be above the peer's, so that the peer yields. An active or promoting target at epoch 4 shares
    // that epoch with its source, so 5 is enough. The peer of a demoting or diverged site may already be at 5.
    epoch: local.epoch + (local.phase === "active" || local.phase === "promoting" ? 1 : 2),
    isPaused: false,
    isRestored: undefined,
    completeUpToMs:
      local.role === "target" ? (checkpoint.complete?.senderMs ?? local.completeUpToMs) : undefined,
    handoverMs: undefined,
    timestampFloor,
  });
}
