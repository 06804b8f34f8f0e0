import { assert } from "../../../core/assert.ts";
import { peerIdentityOf } from "../../../core/changes/handover.ts";
import type { PeerPage } from "../../../coordinator/mirror/record-writer.ts";
import { timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import { hasCode } from "../../../core/errors.ts";
import type { BucketName, Key } from "../../../core/ids.ts";
import { newestCheckpoint } from "../../../core/mirror/checkpoint.ts";
import { reconcile } from "../../../core/mirror/differences.ts";
import {
  cannotMerge,
  isReceiving,
  isSending,
  isPurging,
  promotedWith,
  type InboundFence,
  type Mirror,
} from "../../../core/mirror/mirror.ts";
import type { SiteState } from "../../../core/mirror/site-messages.ts";
import {
  acceptPeer,
  arePaired,
  startClearing,
  startDemoting,
  enterPhase,
  becomeTarget,
  highest,
  reactionTo,
  markDiverged,
} from "../../../core/mirror/transitions.ts";
import { awakeNow } from "../../../ports/clock.ts";
import type { TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import { siteOf } from "../../../core/mirror/site-report.ts";
import type { MirrorWorkerModules } from "./modules.ts";

/**
 * The inbound fence and `peerFence` each rise at most this many times per `forgetAfterMs`, the retention time of
 * tombstones. Each rise is a configuration change, which clears the proposers' caches.
 */
const FENCE_STEPS = 4;
/** A long merge is interrupted this often, so that the worker polls the peer again. */
const MERGE_MS_MAX = 1_000;
/** How long a bucket stays read-only at both sites while it waits for the others of its promotion. */
const DRAINED_MS_MAX = 30_000;

/**
 * Drives one site's state machine of a mirror (`core/mirror/transitions.ts`). The mirror's worker calls `react` after
 * each poll of the peer, and `advance` periodically. Both do the work that must precede a change of state, and return
 * the next state, which the worker stores by compare-and-set. Any member can repeat that work.
 */
export class Controller {
  readonly #bucket: BucketName;
  readonly #options: TombstoneGcOptions;
  readonly #modules: MirrorWorkerModules;
  readonly #fenceStep: number;
  /** When this worker first saw that the bucket has all writes of its source, during a promotion. */
  #drainedSince: { readonly revision: number; readonly since: number } | undefined;
  /** When the wait in `#clear` began. `id` names the mirror and its revision, so that a change restarts the wait. */
  #clearingSince: { readonly id: string; readonly since: number } | undefined;
  /** How far `#mergeFrom` has got. `id` names the revisions of both sites, so that a change restarts it. */
  #merge:
    | ({ readonly id: string; after: Key | undefined } & Pick<PeerPage, "unknownSince">)
    | undefined;

  constructor(bucket: BucketName, options: TombstoneGcOptions, modules: MirrorWorkerModules) {
    this.#bucket = bucket;
    this.#options = options;
    this.#modules = modules;
    this.#fenceStep = timestampOfMs(options.forgetAfterMs / FENCE_STEPS);
  }

  /**
   * The steps that the peer's state does not trigger. Mostly they advance the inbound fence. It keeps a delayed record
   * from resurrecting a deleted key, and so lets this site collect the bucket's tombstones. Advancing it is a cycle of
   * three changes:
   *
   * 1. Raise `fence` to the checkpoint's watermark. Older records from the peer are no longer stored.
   * 2. Once every member knows that, set `settlesAt` above all of their write fences.
   * 3. When the cluster GC watermark reaches `settlesAt`, a complete scrub pass has run since step 1. All replicas are
   *    then equal up to `fence`, so it becomes `settled`, and tombstones up to it can be collected.
   *
   * A site that expects no more records skips step 1. It runs steps 2 and 3 once more, so that its last records reach
   * all replicas, and then drops the fence.
   *
   * @returns `local` if no step is due, and undefined to delete a removed mirror
   */
  async advance(local: Mirror): Promise<Mirror | undefined> {
    if (local.phase === "clearing") return this.#clear(local);
    if (this.#isPromotionStuck(local)) return enterPhase(local, "active");
    const { clusterConfig, localSite } = this.#modules;
    // `site` identifies this cluster and bucket. Release 0.7.0 adds a mirror without it, so it is filled in here.
    const site = siteOf(clusterConfig(), this.#bucket);
    if (local.site !== site && local.phase !== "removed") return { ...local, site };
    const { inbound } = local;
    // Without `inbound`, this site receives nothing and has no fence to advance.
    if (inbound === undefined) return this.#canBeDeleted(local) ? undefined : local;
    if (expectsRecords(local) && inbound.settled === inbound.fence)
      return this.#raiseFence(local, inbound);
    if (inbound.settlesAt !== undefined)
      return this.#settleFence(local, inbound, inbound.settlesAt);
    try {
      // Step 2. A barrier waits until every member has the current configuration, and has finished its earlier writes.
      // The GC watermark can pass the write fences that they report only by a scrub pass that begins afterwards.
      const { fence: writeFence } = await localSite.barrier(this.#bucket, local);
      return { ...local, inbound: { ...inbound, settlesAt: highest(writeFence + 1) } };
    } catch (error) {
      // Not worth failing the worker: collection waits for a missing member anyway, and replication can go on.
      if (hasCode(error, "members-missing")) return local;
      throw error;
    }
  }

  /**
   * A removed mirror stays until the GC watermark has passed its `timestampFloor`. That field must keep the timestamps
   * of client writes high enough, for example so that a lock never gets a lower fencing token than the peer has issued.
   */
  #canBeDeleted({ phase, timestampFloor }: Mirror): boolean {
    return phase === "removed" && this.#modules.clusterWatermark() >= timestampFloor;
  }

  /** Step 1 of `advance`. */
  #raiseFence(local: Mirror, inbound: InboundFence): Mirror {
    const { checkpoint } = this.#modules.member.state(this.#bucket);
    const { watermark } = newestCheckpoint(local, [checkpoint]);
    const isDue = watermark > inbound.fence + this.#fenceStep;
    return isDue ? { ...local, inbound: { ...inbound, fence: watermark } } : local;
  }

  /** Step 3 of `advance`. */
  #settleFence(local: Mirror, inbound: InboundFence, settlesAt: HlcTimestamp): Mirror {
    if (this.#modules.clusterWatermark() < settlesAt) return local;
    const settled = { ...inbound, settled: inbound.fence, settlesAt: undefined };
    return { ...local, inbound: expectsRecords(local) ? settled : undefined };
  }

  /**
   * The steps in response to the peer's state. `reactionTo` chooses one.
   *
   * @returns `local` if none is due
   */
  async react(local: Mirror, peer: SiteState): Promise<Mirror> {
    const { localSite } = this.#modules;
    const bucket = this.#bucket;
    switch (reactionTo(local, peer.mirror)) {
      case "accept":
        if (!(await this.#mergeFrom(local, peer))) return local;
        // The current timestamp, from a majority of the members, starts the inbound fence of a two-way site.
        return acceptPeer(
          local,
          peer,
          (await localSite.queryMajority(local, { bucket })).timestamp,
        );
      case "clear":
        // The last argument is `keepsOldCopy`: the bucket has records, which `#clear` must purge.
        return startClearing(local, peer, !(await localSite.isEmpty(bucket, local, "check")));
      case "demote": {
        // "settled" fails the barrier while a resync or rebalance copies to a member.
        const { timestamp } = await localSite.barrier(bucket, local, "settled");
        // Writes continue until the target has read to the end of every replica's log once in this promotion, so that
        // the read-only time is short. `drainedRevision` records that first read, and `drained` the final one.
        const isReady = peer.checkpoint.drainedRevision === peer.mirror.revision;
        return isReady ? startDemoting(local, peer.mirror, timestamp) : local;
      }
      case "cancel-demotion":
        return enterPhase(local, "active");
      case "follow":
        return {
          ...becomeTarget(local, peer),
          // Remember the peer's cluster identity, which its change feed cursors contain.
          peerIdentity: peerIdentityOf(local, peer.mirror.startCursor),
        };
      case "diverge":
        return markDiverged(local, peer.mirror);
      case undefined:
        return this.#updatePeerFields(local, peer);
    }
  }

  /** While no change of phase is due, keeps `peerSite` and `peerFence` up to date. */
  #updatePeerFields(local: Mirror, peer: SiteState): Mirror {
    // `peerId` and `peerSite` are copies of the peer's `id` and `site`. Release 0.7.0 records neither `site` nor
    // `peerSite`, so the copy may be missing or outdated.
    const { id, site = local.peerSite } = peer.mirror;
    if (id === local.peerId && site !== local.peerSite) return { ...local, peerSite: site };
    // The peer has everything up to its watermark, so this site need not keep older tombstones for it.
    const { watermark } = peer.checkpoint;
    const isDue = arePaired(local, peer.mirror) && watermark > local.peerFence + this.#fenceStep;
    return isDue && isSending(local) ? { ...local, peerFence: watermark } : local;
  }

  /**
   * Several buckets can be promoted together, and then become writable in one change. This returns whether the other
   * buckets keep this one from finishing. Its promotion is then cancelled, which ends theirs too.
   */
  #isPromotionStuck({ promotion, revision }: Mirror): boolean {
    if (promotion === undefined) return false;
    const { clock, clusterConfig, member } = this.#modules;
    // One of the buckets has left the promotion, for example because an operator promoted it by force.
    if (promotedWith(clusterConfig(), this.#bucket).size < promotion.size) return true;
    // The time limit starts only when this bucket has drained its source, and so waits just for the others.
    if (member.state(this.#bucket).checkpoint?.drained?.revision !== revision) return false;
    if (this.#drainedSince?.revision !== revision)
      this.#drainedSince = { revision, since: clock.now() };
    return clock.now() - this.#drainedSince.since > DRAINED_MS_MAX;
  }

  /**
   * Deletes this site's old copy of the bucket before a new one is made.
   *
   * Invariant: the purge begins only after every operation on the old copy has ended, and only if the peer has just
   * confirmed that it can send the new one. Replicas reject all writes in this phase, and the purge waits out the
   * longest request timeout (or `forgetAfterMs`, if that is shorter). Otherwise a read repair that was in flight could
   * store an old record after the purge, and nothing in the new copy would delete it. And if the peer had been lost
   * during that wait, the purge would delete the only copy.
   */
  async #clear(local: Mirror): Promise<Mirror> {
    const { clock, localSite, peerSite } = this.#modules;
    // First the wait while `keepsOldCopy` is set (below), then the purge. Each call with "purge" deletes some records.
    if (isPurging(local)) {
      return (await localSite.isEmpty(this.#bucket, local, "purge"))
        ? enterPhase(local, "copying")
        : local;
    }
    const { forgetAfterMs, requestTimeoutMaxMs } = this.#options;
    // The wait starts once all members reject writes. `awakeNow` keeps suspends and clock steps from shortening it.
    const id = `${local.id} ${local.revision}`;
    if (this.#clearingSince?.id !== id) {
      await localSite.barrier(this.#bucket, local);
      this.#clearingSince = { id, since: awakeNow(clock) };
    }
    // A `forgetAfterMs` of 0 sets no limit.
    const waitMs = Math.min(requestTimeoutMaxMs, forgetAfterMs || Infinity);
    if (awakeNow(clock) < this.#clearingSince.since + waitMs) return local;
    const source = await peerSite.request(this.#bucket, local).then(
      ({ mirror }) => mirror,
      () => undefined,
    );
    if (source !== undefined && arePaired(local, source) && isSending(source))
      return { ...local, keepsOldCopy: false };
    // The peer cannot send, so keep the old copy and join again. Waiting in this phase would block repairs, and with
    // them all tombstone collection.
    return enterPhase(local, "joining");
  }

  /**
   * Merges the changes that only a two-way peer has, before a reseed deletes the peer's copy. Suppose that sites A and
   * B both took writes while their link was down, and an operator now reseeds B from A. A first compares the two copies
   * page by page, and applies B's writes and deletes (`reconcile`). Only then does it accept B.
   *
   * One call works for about `MERGE_MS_MAX`, and the next one continues from there.
   *
   * @param peer the state of the peer, which takes no writes meanwhile
   * @returns whether the merge is complete, or none is needed
   */
  async #mergeFrom(local: Mirror, { mirror: peer, properties }: SiteState): Promise<boolean> {
    assert(peer.phase === "joining", "the peer takes no writes while its copy is merged");
    // Describes the values that the peer once had, so that a key it lacks can be told as deleted or never received. It
    // is set only if the peer joins for a reseed, and so has an old copy.
    const { collected } = peer;
    if (collected === undefined || !needsMerge(local, peer)) return true;
    if (cannotMerge(properties.mode, local, peer)) return true;
    const { clock, localSite, peerSite, writer } = this.#modules;
    const bucket = this.#bucket;
    const id = [local.id, local.revision, peer.id, peer.revision].join();
    if (this.#merge?.id !== id) this.#merge = { id, after: undefined, unknownSince: new Map() };
    const until = clock.now() + MERGE_MS_MAX;
    do {
      // An unknown version below the inbound fence is either new here, or was deleted and collected while its page was
      // delayed. Collection waits until the peer has the delete, so a later scan cannot return a deleted one. `writer`
      // therefore notes it in `unknownSince`, clears `isComplete`, and stores it only if it comes again.
      const { unknownSince } = this.#merge;
      const received = { requestedAt: clock.now(), unknownSince, isComplete: true };
      const scanned = await peerSite.scan(bucket, local, this.#merge.after);
      if (scanned.mirror.id !== peer.id || scanned.mirror.revision !== peer.revision) return false;
      // Read before the local keys, so that every client write that the comparison misses is above `summary.fence`, the
      // write fence.
      const summary = await localSite.queryMajority(local, { bucket });
      // Reads the local records of the same key range.
      const page = await peerSite.compare(bucket, local, this.#merge.after, scanned);
      if (localSite.mirror(bucket).revision !== local.revision) return false;
      const limits = {
        local: localSite.collectedDeletes(bucket, local, summary),
        peer: collected,
        fence: summary.fence,
      };
      const records = page.differences.flatMap((pair) => {
        const record = reconcile(pair, limits);
        return record === undefined ? [] : [{ key: pair.key, record }];
      });
      // `reconcile` lifts `lww` records above the write fence, so they count as this site's own writes. Siblings keep
      // the timestamps by which version vectors name them, so they count as the peer's and must pass the inbound fence.
      const origin = scanned.properties.mode === "siblings" ? "peer" : "local";
      await writer.write(records, { bucket, mirror: local, origin, page: received });
      if (!received.isComplete) continue;
      unknownSince.clear();
      if (page.next === undefined) return true;
      this.#merge.after = page.next;
    } while (clock.now() < until);
    return false;
  }
}

function expectsRecords(local: Mirror): boolean {
  return isReceiving(local) || local.phase === "demoting";
}

/** Whether the old copy of a peer that joins for a reseed may have changes that this site must keep. */
function needsMerge(local: Mirror, peer: Mirror): boolean {
  // Only paired sites merge. If their epochs differ, the peer's changes are already merged, or cannot be told from
  // stale keys.
  if (local.role !== "two-way" || !arePaired(local, peer)) return false;
  // The peer was restored from older disks. Its values would undo deletes whose tombstones this site has collected.
  if (peer.isRestored === true) return false;
  // A peer that has neither received a complete copy (`completeUpToMs`) nor provided one (`seededUpTo`) did not finish
  // its last reseed, and has taken no writes since that reseed's merge.
  return peer.completeUpToMs !== undefined || peer.seededUpTo !== undefined;
}
