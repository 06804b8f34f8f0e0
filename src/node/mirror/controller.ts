import { peerIdentityOf } from "../../core/changes/handover.ts";
import type { PeerPage } from "../../coordinator/mirror/record-writer.ts";
import { timestampOfMs, type HlcTimestamp } from "../../core/hlc.ts";
import { hasCode } from "../../core/errors.ts";
import type { BucketName, Key } from "../../core/ids.ts";
import { newestCheckpoint } from "../../core/mirror/checkpoint.ts";
import { reconciled } from "../../core/mirror/differences.ts";
import {
  isReceiving,
  isSending,
  isPurging,
  promotedWith,
  type Mirror,
} from "../../core/mirror/mirror.ts";
import type { SiteState } from "../../core/mirror/site-messages.ts";
import {
  accepted,
  arePaired,
  clearing,
  demoting,
  enter,
  following,
  highest,
  reactionTo,
  diverged,
} from "../../core/mirror/transitions.ts";
import { awakeNow } from "../../ports/clock.ts";
import type { TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import { siteOf } from "../../core/mirror/site-report.ts";
import type { PullerModules } from "./puller.ts";

/** Each step of a fence is a configuration change, which clears the proposers' caches. */
const FENCE_STEPS = 4;
/** A long merge is interrupted this often, so that the worker polls the peer again. */
const MERGE_MS_MAX = 1_000;
/** How long a bucket stays read-only at both sites while it waits for the others of its promotion. */
const DRAINED_MS_MAX = 30_000;

export interface ControllerModules extends PullerModules {
  readonly clusterWatermark: () => HlcTimestamp;
}

/** Determines a mirror's next state, and does the work that must precede it. Any member can repeat that work. */
export class Controller {
  readonly #bucket: BucketName;
  readonly #options: TombstoneGcOptions;
  readonly #modules: ControllerModules;
  readonly #fenceStep: number;
  #drained: { readonly revision: number; readonly since: number } | undefined;
  #clearing: { readonly id: string; readonly since: number } | undefined;
  #merge:
    | ({ readonly id: string; after: Key | undefined } & Pick<PeerPage, "unknownSince">)
    | undefined;

  constructor(bucket: BucketName, options: TombstoneGcOptions, modules: ControllerModules) {
    this.#bucket = bucket;
    this.#options = options;
    this.#modules = modules;
    this.#fenceStep = timestampOfMs(options.forgetAfterMs / FENCE_STEPS);
  }

  /** Clears the bucket or advances its fence. @returns `own` if none is due, and undefined to delete a removed mirror */
  async advance(own: Mirror): Promise<Mirror | undefined> {
    if (own.phase === "clearing") return this.#clear(own);
    if (this.#isPromotionStuck(own)) return enter(own, "active");
    const { clusterConfig, clusterWatermark, local, member } = this.#modules;
    // Release 0.7.0 adds a half without its site.
    const site = siteOf(clusterConfig(), this.#bucket);
    if (own.site !== site && own.phase !== "removed") return { ...own, site };
    const { inbound } = own;
    if (inbound === undefined)
      return own.phase === "removed" && clusterWatermark() >= own.timestampFloor ? undefined : own;
    const expectsRecords = isReceiving(own) || own.phase === "demoting";
    if (expectsRecords && inbound.settled === inbound.fence) {
      const { watermark } = newestCheckpoint(own, [member.state(this.#bucket).checkpoint]);
      const isDue = watermark > inbound.fence + this.#fenceStep;
      return isDue ? { ...own, inbound: { ...inbound, fence: watermark } } : own;
    }
    if (inbound.settlesAt !== undefined) {
      if (clusterWatermark() < inbound.settlesAt) return own;
      const settled = { ...inbound, settled: inbound.fence, settlesAt: undefined };
      return { ...own, inbound: expectsRecords ? settled : undefined };
    }
    try {
      // The watermark can pass every current write fence only by a pass that begins after this barrier.
      const { fence } = await local.barrier(this.#bucket, own);
      return { ...own, inbound: { ...inbound, settlesAt: highest(fence + 1) } };
    } catch (error) {
      // Collection waits for a missing member anyway, and replication does not.
      if (hasCode(error, "members-missing")) return own;
      throw error;
    }
  }

  /** The steps in response to the peer. @returns `own` if none is due */
  async react(own: Mirror, peer: SiteState): Promise<Mirror> {
    const { local } = this.#modules;
    const bucket = this.#bucket;
    switch (reactionTo(own, peer.mirror)) {
      case "accept":
        if (!(await this.#mergeFrom(own, peer.mirror))) return own;
        return accepted(own, peer, (await local.quorum(own, { bucket })).timestamp);
      case "clear":
        return clearing(own, peer, !(await local.isEmpty(bucket, own, "check")));
      case "demote": {
        // Writes continue until the target has shown that it can read every replica's log, so that the drain is short.
        const { timestamp } = await local.barrier(bucket, own, "settled");
        const isReady = peer.checkpoint.drainedRevision === peer.mirror.revision;
        return isReady ? demoting(own, peer.mirror, timestamp) : own;
      }
      case "cancel-demotion":
        return enter(own, "active");
      case "follow":
        return {
          ...following(own, peer),
          peerIdentity: peerIdentityOf(own, peer.mirror.startCursor),
        };
      case "diverge":
        return diverged(own, peer.mirror);
      case undefined: {
        // The peer may have recorded its site later, or a member of release 0.7.0 may have moved only `peerId`.
        const { id, site = own.peerSite } = peer.mirror;
        if (id === own.peerId && site !== own.peerSite) return { ...own, peerSite: site };
        const { watermark } = peer.checkpoint;
        const isDue = arePaired(own, peer.mirror) && watermark > own.peerFence + this.#fenceStep;
        return isDue && isSending(own) ? { ...own, peerFence: watermark } : own;
      }
    }
  }

  /** Whether the other buckets of the promotion keep this one from finishing. Its cancellation then ends theirs too. */
  #isPromotionStuck({ promotion, revision }: Mirror): boolean {
    if (promotion === undefined) return false;
    const { clock, clusterConfig, member } = this.#modules;
    // One has left the promotion, for example by force.
    if (promotedWith(clusterConfig(), this.#bucket).size < promotion.size) return true;
    if (member.state(this.#bucket).checkpoint?.drained?.revision !== revision) return false;
    if (this.#drained?.revision !== revision) this.#drained = { revision, since: clock.now() };
    return clock.now() - this.#drained.since > DRAINED_MS_MAX;
  }

  /** Replicas reject every write while they clear, and keep doing so until all operations on the old copy have ended. */
  async #clear(own: Mirror): Promise<Mirror> {
    const { clock, local, peer } = this.#modules;
    if (isPurging(own)) {
      return (await local.isEmpty(this.#bucket, own, "purge")) ? enter(own, "copying") : own;
    }
    const { forgetAfterMs, requestTimeoutMaxMs } = this.#options;
    const id = `${own.id} ${own.revision}`;
    if (this.#clearing?.id !== id) {
      await local.barrier(this.#bucket, own);
      this.#clearing = { id, since: awakeNow(clock) };
    }
    const waitMs = Math.min(requestTimeoutMaxMs, forgetAfterMs || Infinity);
    if (awakeNow(clock) < this.#clearing.since + waitMs) return own;
    const source = await peer.request(this.#bucket, own).then(
      ({ mirror }) => mirror,
      () => undefined,
    );
    if (source !== undefined && arePaired(own, source) && isSending(source))
      return { ...own, keepsOldCopy: false };
    // This may be the only copy now. Waiting in this phase would block repairs, and with them all tombstone collection.
    return enter(own, "joining");
  }

  /** Takes over the changes of a two-way peer before it deletes its copy. @returns whether that is complete */
  async #mergeFrom(own: Mirror, frozen: Mirror): Promise<boolean> {
    const { collected } = frozen;
    // Without a common epoch the changes are already merged, or there is no way to distinguish them from stale keys.
    if (own.role !== "two-way" || collected === undefined || !arePaired(own, frozen)) return true;
    // A restored site's old values would undo the deletes whose tombstones this site has collected.
    if (frozen.isRestored === true) return true;
    // A site whose last reseed did not finish has had no writes since that merge.
    if (frozen.completeUpToMs === undefined && frozen.seededUpTo === undefined) return true;
    const { clock, local, peer, writer } = this.#modules;
    const bucket = this.#bucket;
    const id = [own.id, own.revision, frozen.id, frozen.revision].join();
    if (this.#merge?.id !== id) this.#merge = { id, after: undefined, unknownSince: new Map() };
    const until = clock.now() + MERGE_MS_MAX;
    do {
      const { unknownSince } = this.#merge;
      const received = { requestedAt: clock.now(), unknownSince, isComplete: true };
      const scanned = await peer.scan(bucket, own, this.#merge.after);
      if (scanned.mirror.id !== frozen.id || scanned.mirror.revision !== frozen.revision)
        return false;
      // Read before the local keys, so that every client write that the comparison misses is above this fence.
      const summary = await local.quorum(own, { bucket });
      const page = await peer.compare(bucket, own, this.#merge.after, scanned);
      if (local.mirror(bucket).revision !== own.revision) return false;
      const limits = {
        local: local.collectedDeletes(bucket, own, summary),
        peer: collected,
        fence: summary.fence,
      };
      const records = page.differences.flatMap((pair) => {
        const record = reconciled(pair, limits);
        return record === undefined ? [] : [{ key: pair.key, record }];
      });
      // Siblings keep their timestamps, so they must pass the mirror's fence instead of the write fence.
      const origin = scanned.properties.mode === "siblings" ? "peer" : "local";
      await writer.write(records, { bucket, mirror: own, origin, page: received });
      if (!received.isComplete) continue;
      unknownSince.clear();
      if (page.next === undefined) return true;
      this.#merge.after = page.next;
    } while (clock.now() < until);
    return false;
  }
}
