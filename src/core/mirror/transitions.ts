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

// The state machine of one site. Each site changes only its own state, in response to an operator or to the peer's.

/** What a site must do about its peer's state. */
export type Reaction = "accept" | "clear" | "demote" | "cancel-demotion" | "follow" | "diverge";

export function reactionTo(own: Mirror, peer: Mirror): Reaction | undefined {
  // A node of the peer may respond from an older configuration.
  const isStale = peer.id === own.peerId && peer.revision <= own.peerRevision;
  if (peer.peerId !== own.id || isStale) return undefined;
  if (peer.phase === "joining") {
    if (own.phase === "demoting") return "cancel-demotion";
    return isWritable(own) ? "accept" : undefined;
  }
  if (peer.id !== own.peerId) return undefined;
  const isResponse = peer.peerRevision === own.revision && peer.phase === "active";
  if (own.phase === "joining") return isResponse ? "clear" : undefined;
  if (own.phase === "clearing" || own.phase === "diverged") return undefined;
  if (peer.epoch > own.epoch) {
    const isHandover = own.phase === "demoting" && isResponse && peer.epoch === own.epoch + 1;
    return isHandover ? "follow" : "diverge";
  }
  if (peer.epoch < own.epoch || own.role !== "source") return undefined;
  if (own.phase === "demoting") return "cancel-demotion";
  return peer.phase === "promoting" && canReplicate(own, peer) ? "demote" : undefined;
}

export function arePaired(own: Mirror, peer: Mirror): boolean {
  return own.peerId === peer.id && peer.peerId === own.id && own.epoch === peer.epoch;
}

export function canReplicate(sender: Mirror, receiver: Mirror): boolean {
  const isPaused = sender.isPaused || receiver.isPaused;
  return arePaired(sender, receiver) && isSending(sender) && isReceiving(receiver) && !isPaused;
}

/** Enters a phase. A pass that began in the earlier phase settles nothing. */
export function enter(mirror: Mirror, phase: MirrorPhase, changes: Partial<Mirror> = {}): Mirror {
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

/** The fields with which a site begins to exchange records with its peer. */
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

/** The fence of a site that has data. The peer writes only above `start`, which the GC watermark has not reached. */
function inboundFrom({ inbound }: Mirror, timestamp: HlcTimestamp): InboundFence {
  const start = highest(timestamp, inbound?.fence);
  return { start, fence: start, settled: inbound?.settled ?? start };
}

export function highest(...timestamps: readonly (number | undefined)[]): HlcTimestamp {
  return Math.max(NO_TIMESTAMP, ...timestamps.map((each) => each ?? 0)) as HlcTimestamp;
}

/** Above the peer's inbound fence, and above its fencing tokens. */
function floorAbove(
  own: Mirror,
  { mirror, properties, timestamp }: SiteState,
  ceiling?: HlcTimestamp,
): HlcTimestamp {
  const receives = mirror.role === "two-way" || mirror.phase === "demoting";
  const tokens = properties.mode === "strong" ? highest(timestamp, ceiling) : NO_TIMESTAMP;
  return highest(
    own.timestampFloor,
    tokens,
    ...(receives ? [timestamp, mirror.inbound?.start] : []),
  );
}

/** Starts keeping tombstones for a joining peer. */
export function accepted(own: Mirror, peer: SiteState, timestamp: HlcTimestamp): Mirror {
  const mayHaveIssuedTokens =
    peer.properties.mode === "strong" && peer.mirror.collected !== undefined;
  return enter(own, "active", {
    ...newEpoch(Math.max(own.epoch, peer.mirror.epoch) + 1, peer.mirror),
    ...(own.role === "two-way" && {
      inbound: inboundFrom(own, timestamp),
      seededUpTo: highest(timestamp, peer.timestamp),
    }),
    ...(mayHaveIssuedTokens && { timestampFloor: floorAbove(own, peer) }),
  });
}

export function clearing(own: Mirror, peer: SiteState, keepsOldCopy: boolean): Mirror {
  return enter(own, "clearing", {
    ...newEpoch(peer.mirror.epoch, peer.mirror),
    keepsOldCopy,
    inbound: { start: NO_TIMESTAMP, fence: NO_TIMESTAMP, settled: NO_TIMESTAMP },
    timestampFloor: floorAbove(own, peer),
  });
}

export function demoting(own: Mirror, peer: Mirror, timestamp: HlcTimestamp): Mirror {
  const inbound = inboundFrom(own, timestamp);
  return enter(own, "demoting", { peerRevision: peer.revision, inbound });
}

/** What a target that has reached the end of a demoting source's logs needs for its promotion. */
export function drainedFrom(
  own: Mirror,
  peer: SiteState,
  ceiling: HlcTimestamp,
  startCursor: string,
): Drained {
  const timestampFloor = floorAbove(own, peer, ceiling);
  return {
    revision: own.revision,
    peerRevision: peer.mirror.revision,
    startCursor,
    timestampFloor,
  };
}

/** The target as the new source; undefined until it has drained the old one. */
export function promoted(own: Mirror, { drained, complete }: Checkpoint): Mirror | undefined {
  if (own.phase !== "promoting" || drained?.revision !== own.revision) return undefined;
  return enter(own, "active", {
    ...newEpoch(own.epoch + 1, {
      id: own.peerId,
      site: own.peerSite,
      revision: drained.peerRevision,
    }),
    role: "source",
    startCursor: drained.startCursor,
    peerIdentity: drained.peerIdentity ?? own.peerIdentity,
    handover: drained.handover,
    completeUpToMs: complete?.localMs,
    handoverMs: complete?.senderMs,
    timestampFloor: highest(own.timestampFloor, drained.timestampFloor),
  });
}

/** The old source, after a planned promotion. */
export function following(own: Mirror, peer: SiteState): Mirror {
  return enter(own, "active", {
    ...newEpoch(peer.mirror.epoch, peer.mirror),
    role: "target",
    completeUpToMs: peer.mirror.completeUpToMs,
    timestampFloor: floorAbove(own, peer),
  });
}

/** Also pins the peer, so that a reseed copies from the site with which the differences were saved. */
export function diverged(own: Mirror, peer: Mirror): Mirror {
  const pinned = { peerId: peer.id, peerSite: peer.site, peerRevision: 0 };
  if (own.role !== "source") return enter(own, "diverged", pinned);
  const wasReplaced = peer.id === own.peerId && peer.epoch > own.epoch;
  return enter(own, "diverged", {
    ...pinned,
    completeUpToMs: wasReplaced ? (peer.handoverMs ?? peer.completeUpToMs) : undefined,
    peerPromotedAtMs: wasReplaced ? peer.promotedAtMs : undefined,
  });
}

export function forced(own: Mirror, checkpoint: Checkpoint, timestampFloor: HlcTimestamp): Mirror {
  return enter(own, "waiting", {
    role: "source",
    // Above the epoch of a planned promotion that the peer may have completed.
    epoch: own.epoch + (own.phase === "active" || own.phase === "promoting" ? 1 : 2),
    isPaused: false,
    isRestored: undefined,
    completeUpToMs:
      own.role === "target" ? (checkpoint.complete?.senderMs ?? own.completeUpToMs) : undefined,
    handoverMs: undefined,
    timestampFloor,
  });
}
