import { peerIdentityOf } from "../../core/changes/handover.ts";
import type { PeerPage } from "../../coordinator/mirror/record-writer.ts";
import { timestampOfMs } from "../../core/hlc.ts";
import { hasCode } from "../../core/errors.ts";
import type { BucketName, Key } from "../../core/ids.ts";
import { newestCheckpoint } from "../../core/mirror/checkpoint.ts";
import { reconcile } from "../../core/mirror/differences.ts";
import {
  isReceiving,
  isSending,
  isPurging,
  promotedWith,
  type Mirror,
} from "../../core/mirror/mirror.ts";
import type { SiteState } from "../../core/mirror/site-messages.ts";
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
} from "../../core/mirror/transitions.ts";
import { awakeNow } from "../../ports/clock.ts";
import type { TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import { siteOf } from "../../core/mirror/site-report.ts";
import type { MirrorWorkerModules } from "./modules.ts";

/**
 * The inbound fence and `peerFence` each rise at most this many times per `forgetAfterMs`, the retention time of
 * tombstones. Each step is a configuration change, which clears the proposers' caches.
 */
const FENCE_STEPS = 4;
/** A long merge is interrupted this often, so that the worker polls the peer again. */
const MERGE_MS_MAX = 1_000;
/** How long a bucket stays read-only at both sites while it waits for the others of its promotion. */
const DRAINED_MS_MAX = 30_000;

/**
 * Drives one site's state machine of a mirror (`core/mirror/transitions.ts`). The mirror's worker calls `react` after
 * each poll of the other site, the peer, and `advance` periodically. Both do the work that must precede a change of
 * state, and return the next state, which the worker stores by compare-and-set. Any member can repeat that work.
 *
 * In this file, `local` is this site's current state of the mirror.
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
   * The steps that the peer's state does not trigger. Mostly they advance the inbound fence: the timestamp up to which
   * this site has all of the peer's writes. It keeps a delayed record from resurrecting a deleted key, and so lets this
   * site collect the bucket's tombstones. Advancing it is a cycle of three changes:
   *
   * 1. Raise `fence` to the checkpoint's watermark. Older records from the peer are no longer stored.
   * 2. Once every member knows that, set `settlesAt` above all of their write fences.
   * 3. When the cluster GC watermark reaches `settlesAt`, a complete scrub pass has run since step 1. All
   *    replicas are then equal up to `fence`, so it becomes `settled`, and tombstones up to it can be collected.
   *
   * @returns `local` if no step is due, and undefined to delete a removed mirror
   */
  async advance(local: Mirror): Promise<Mirror | undefined> {
    if (local.phase === "clearing") return this.#clear(local);
    if (this.#isPromotionStuck(local)) return enterPhase(local, "active");
    const { clusterConfig, clusterWatermark, localSite, member } = this.#modules;
    // `site` identifies this cluster and bucket. Release 0.7.0 adds a mirror without it, so it is filled in here.
    const site = siteOf(clusterConfig(), this.#bucket);
    if (local.site !== site && local.phase !== "removed") return { ...local, site };
    const { inbound } = local;
    // This site receives nothing, so it has no fence to advance. A removed mirror stays until the watermark has passed
    // its `timestampFloor`, because until then client writes must still be assigned timestamps above that floor.
    if (inbound === undefined)
      return local.phase === "removed" && clusterWatermark() >= local.timestampFloor
        ? undefined
        : local;
    const expectsRecords = isReceiving(local) || local.phase === "demoting";
    // Step 1. A site that expects no more records skips it, runs steps 2 and 3 once more, and then drops the fence.
    if (expectsRecords && inbound.settled === inbound.fence) {
      const { watermark } = newestCheckpoint(local, [member.state(this.#bucket).checkpoint]);
      const isDue = watermark > inbound.fence + this.#fenceStep;
      return isDue ? { ...local, inbound: { ...inbound, fence: watermark } } : local;
    }
    // Step 3.
    if (inbound.settlesAt !== undefined) {
      if (clusterWatermark() < inbound.settlesAt) return local;
      const settled = { ...inbound, settled: inbound.fence, settlesAt: undefined };
      return { ...local, inbound: expectsRecords ? settled : undefined };
    }
    try {
      // Step 2. The watermark can pass every current write fence only by a pass that begins after this barrier.
      const { fence } = await localSite.barrier(this.#bucket, local);
      return { ...local, inbound: { ...inbound, settlesAt: highest(fence + 1) } };
    } catch (error) {
      // Collection waits for a missing member anyway, and replication does not.
      if (hasCode(error, "members-missing")) return local;
      throw error;
    }
  }

  /**
   * The steps in response to the peer's state. `reactionTo` chooses one:
   *
   * - `accept`: the peer asks for a new copy, and this site agrees to send it.
   * - `clear`: the peer has accepted this site, which must delete its old copy first.
   * - `demote`: the peer has begun a planned promotion, so this source becomes read-only.
   * - `cancel-demotion`: the peer has given that promotion up, so this source becomes writable again.
   * - `follow`: the peer has completed the promotion, so this site becomes its target.
   * - `diverge`: the peer has moved on without this site, which may have writes that the peer lacks.
   *
   * @returns `local` if none is due
   */
  async react(local: Mirror, peer: SiteState): Promise<Mirror> {
    const { localSite } = this.#modules;
    const bucket = this.#bucket;
    switch (reactionTo(local, peer.mirror)) {
      case "accept":
        if (!(await this.#mergeFrom(local, peer.mirror))) return local;
        return acceptPeer(local, peer, (await localSite.quorum(local, { bucket })).timestamp);
      case "clear":
        return startClearing(local, peer, !(await localSite.isEmpty(bucket, local, "check")));
      case "demote": {
        // Writes continue until the target has shown that it can read every replica's log, so that the drain is short.
        const { timestamp } = await localSite.barrier(bucket, local, "settled");
        const isReady = peer.checkpoint.drainedRevision === peer.mirror.revision;
        return isReady ? startDemoting(local, peer.mirror, timestamp) : local;
      }
      case "cancel-demotion":
        return enterPhase(local, "active");
      case "follow":
        return {
          ...becomeTarget(local, peer),
          peerIdentity: peerIdentityOf(local, peer.mirror.startCursor),
        };
      case "diverge":
        return markDiverged(local, peer.mirror);
      case undefined: {
        // The peer may have recorded its site later, or a member of release 0.7.0 may have moved only `peerId`.
        const { id, site = local.peerSite } = peer.mirror;
        if (id === local.peerId && site !== local.peerSite) return { ...local, peerSite: site };
        // The peer has everything up to its watermark, so this site need not keep older tombstones for it.
        const { watermark } = peer.checkpoint;
        const isDue =
          arePaired(local, peer.mirror) && watermark > local.peerFence + this.#fenceStep;
        return isDue && isSending(local) ? { ...local, peerFence: watermark } : local;
      }
    }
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
    // The phase has two stages: the wait while `keepsOldCopy` is set (below), and then the purge.
    if (isPurging(local)) {
      return (await localSite.isEmpty(this.#bucket, local, "purge"))
        ? enterPhase(local, "copying")
        : local;
    }
    const { forgetAfterMs, requestTimeoutMaxMs } = this.#options;
    const id = `${local.id} ${local.revision}`;
    if (this.#clearingSince?.id !== id) {
      await localSite.barrier(this.#bucket, local);
      this.#clearingSince = { id, since: awakeNow(clock) };
    }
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
   * Before this site accepts a two-way peer that is being reseeded, it takes over the changes that only the peer has,
   * because the peer will then delete its copy. It works for a limited time, and continues at the next call.
   *
   * @param frozen the peer's state, which is read-only
   * @returns whether the merge is complete, or none is needed
   */
  async #mergeFrom(local: Mirror, frozen: Mirror): Promise<boolean> {
    // Set when the peer begins a reseed. It tells which of the keys that the peer lacks were deleted there.
    const { collected } = frozen;
    // Without a common epoch the changes are already merged, or there is no way to distinguish them from stale keys.
    if (local.role !== "two-way" || collected === undefined || !arePaired(local, frozen))
      return true;
    // A restored site's old values would undo the deletes whose tombstones this site has collected.
    if (frozen.isRestored === true) return true;
    // Neither field is set at a site whose last reseed did not finish. It has had no writes since that reseed's merge.
    if (frozen.completeUpToMs === undefined && frozen.seededUpTo === undefined) return true;
    const { clock, localSite, peerSite, writer } = this.#modules;
    const bucket = this.#bucket;
    const id = [local.id, local.revision, frozen.id, frozen.revision].join();
    if (this.#merge?.id !== id) this.#merge = { id, after: undefined, unknownSince: new Map() };
    const until = clock.now() + MERGE_MS_MAX;
    do {
      const { unknownSince } = this.#merge;
      const received = { requestedAt: clock.now(), unknownSince, isComplete: true };
      const scanned = await peerSite.scan(bucket, local, this.#merge.after);
      if (scanned.mirror.id !== frozen.id || scanned.mirror.revision !== frozen.revision)
        return false;
      // Read before the local keys, so that every client write that the comparison misses is above this fence.
      const summary = await localSite.quorum(local, { bucket });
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
      // Siblings keep their timestamps, so they must pass the mirror's fence instead of the write fence.
      const origin = scanned.properties.mode === "siblings" ? "peer" : "local";
      await writer.write(records, { bucket, mirror: local, origin, page: received });
      // The writer clears `isComplete` if it has left out a record that it can judge only in a fresh copy of the page
      // (see `PeerPage`). So scan the same page again.
      if (!received.isComplete) continue;
      unknownSince.clear();
      if (page.next === undefined) return true;
      this.#merge.after = page.next;
    } while (clock.now() < until);
    return false;
  }
}
