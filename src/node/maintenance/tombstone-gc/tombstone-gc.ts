import { assert } from "../../../core/assert.ts";
import type { Mode } from "../../../core/buckets/bucket.ts";
import {
  msOfTimestamp,
  NO_TIMESTAMP,
  timestampOfMs,
  type HlcTimestamp,
} from "../../../core/hlc.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { WatermarkState, HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import { awakeNow } from "../../../ports/clock.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import type { GcWatermark } from "../../replica/store/gc-watermark.ts";
import { ClockHistory } from "./clock-history.ts";
import { SiblingsLimit } from "./siblings-limit.ts";

/**
 * The write fence (see {@link TombstoneGc}) rises this many times per `forgetAfterMs`. Each rise costs every member an
 * fsync, and wakes an idle cluster.
 */
const FENCE_STEPS = 12;
/** The interval at which a node checks whether it can advance. */
const TICK_MS_MIN = 250;
const TICK_MS_MAX = 1_000;
/**
 * The minimum extra wait for a repair that was sent just before its deadline. Within it, either the repair arrives, or
 * its sender's failure detector suspects the receiver.
 */
const DELIVERY_MS_MIN = 1_000;

export interface TombstoneGcOptions {
  /** The minimum age at which a tombstone is collected. 0 disables tombstone garbage collection. */
  readonly forgetAfterMs: number;
  /** The rate limit of the scrub and the sweep, if there is one. 0 disables the scrub, and so tombstone GC too. */
  readonly antiEntropyKeysPerSecond: number | undefined;
  readonly requestTimeoutMaxMs: number;
  readonly heartbeatEveryMs: number;
}

interface TombstoneGcModules extends BaseModules {
  readonly commits: Pick<CommitQueue, "flush">;
  /** The store of this node's write fence and local GC watermark. `raise` returns the write to pass to `put`. */
  readonly watermark: GcWatermark;
  readonly peers: () => readonly NodeId[];
  /** No rebalance is in progress, and all other members know that. */
  readonly isSteady: () => boolean;
  /** Whether the peer responds promptly and has every write that it acknowledged. */
  readonly isInSync: (peer: NodeId) => boolean;
  /** The timeout on which `isInSync` currently rests. It is longer while this node has a backlog. */
  readonly suspectAfterMsMax: () => number;
  /**
   * Changes when this node is found to be missing data, and when partitions move to other replicas. Scrub passes of an
   * earlier generation compared other data or other replicas, so they no longer count.
   */
  readonly generation: () => string;
  /** This node has every write that it acknowledged, and knows all buckets. */
  readonly isFullyInSync: () => boolean;
  /** No release before the baseline can run in the cluster again; see `#enableModes`. */
  readonly isAtBaseline: () => boolean;
  /**
   * The id of this data directory, for `#enableResumedPasses`. undefined until every peer has had the chance to report
   * that this disk was restored to an older state.
   */
  readonly confirmedDirectory: () => string | undefined;
  /** Writes metadata with fsync. */
  readonly put: (write: StorageWrite) => Promise<void>;
}

interface ReceivedHeartbeat {
  readonly state: WatermarkState;
  readonly isResyncing: boolean;
  /** How far the peer's wall clock is ahead of this node's. */
  readonly aheadMs: number;
}

const NO_PROGRESS = { fence: NO_TIMESTAMP, compared: NO_TIMESTAMP, local: NO_TIMESTAMP };

/**
 * Computes the cluster GC watermark: the timestamp up to which `Sweeper` may delete tombstones and expired values.
 *
 * Invariant: a tombstone is deleted only when no older version of its key can be stored on any replica again. Suppose
 * that n1, n2 and n3 store a value with timestamp 100, and a delete with timestamp 200 reaches only n1 and n2. If they
 * deleted the tombstone after a fixed time, the next repair would copy the value back from n3. So age alone proves
 * nothing. Each member instead raises three timestamps in turn, and reports them in its heartbeats. Each step closes
 * one way for an older version to return:
 *
 * 1. `fence`, the write fence, stops late writes. The member rejects client writes and ballots up to this timestamp,
 *    which is at least `forgetAfterMs` old. Once all fences are at 200, a delayed write with timestamp 150 is rejected
 *    everywhere, and the set of versions up to 200 can no longer grow.
 * 2. `compared` repairs stale replicas. A complete pass of the member's `Scrub` began when all fences were at least
 *    this high, and made all replicas of its share of the keys equal. Once all members report 200, n3 has the tombstone
 *    too.
 * 3. `local`, the local GC watermark, covers copies in flight and power losses. A read may have fetched the value just
 *    before the pass replaced it, and may write it back until its deadline. So the member waits out the longest request
 *    timeout. It then flushes its disk, so that a power loss cannot undo the tombstone and uncover the value. Only then
 *    does it raise `local` to the lowest `compared` of all members.
 *
 * The cluster GC watermark is the lowest `local` of all members. Up to it, every replica has on disk the newest version
 * of every key, and no older one is on its way. A tombstone up to it therefore hides nothing, and each replica can
 * delete it at its own pace. Records from a mirror bypass the fence, so a mirrored bucket has a lower limit
 * (`bucketWatermark`).
 *
 * One hazard remains: n3 sends the old value to n1 as a repair, and the network delays it beyond the wait of step 3.
 * n1 would accept it, because repairs bypass the fence (the scrub must spread old versions) and their deadline counts
 * from arrival. So n3 holds the watermark back, and the repair still meets the tombstone:
 *
 * - A connection delivers in order, so n3's later heartbeats get no response either. n3 suspects n1 (`blocker`), and
 *   does not raise its `local`. This depends on timing: the wait of step 3 includes the failure detector's timeout.
 * - A reconnect cannot get heartbeats past the repair, because n1 first destroys the old connection with its unread
 *   bytes (`PeerListener`).
 * - A coordinator-only node has no `local` to hold back. So a replica rejects a repair from one if it would add a value
 *   with a timestamp up to `highestWatermarkFor`.
 *
 * Nothing advances while a member is down or out of sync, or during a rebalance, because the pass would miss a replica.
 * Data that predates the watermark can still come back on a disk, and that is handled elsewhere: a resync drops it
 * from a restored disk, `HandoffCleanup` deletes it from a former replica, and the data directory of a removed member
 * is never readmitted. Wall clocks decide only when a tombstone is deleted, not whether that is safe. See
 * docs/design/005-tombstone-gc.md.
 *
 * In the code, each tick runs `#advance`. Step 1 is `#raiseFence`, step 2 is the scrub's calls of `beginPass` and
 * `onPassComplete`, and step 3 is `#raiseWatermark`. Two additions can be skipped at first reading:
 *
 * - Restarts. A crash may undo an unsynced tombstone that a pass has seen here, so the pass no longer counts
 *   (`#stillHasCompared`), unless it made this node flush (`#enableResumedPasses`).
 * - Upgrades. Earlier releases did not follow the steps for `strong` and `siblings` records (`#enableModes`).
 *   `watermarkFor`, `highestWatermarkFor` and `pruningWatermark` ignore a watermark from those releases.
 *
 * The getters combine the members' `local` values. If this node is n1, and n1, n2 and n3 report 100, 200 and 300:
 *
 *     lowestWatermark    100  the cluster GC watermark now, for `Sweeper`; it drops while a member is out of sync
 *     clusterWatermark   100  the highest that `lowestWatermark` has been since this node started
 *     watermarkOfOthers  200  the lowest without this node
 *     highestWatermark   300  no node can have collected a tombstone above it
 */
export class TombstoneGc extends Worker {
  readonly #options: TombstoneGcOptions;
  readonly #modules: TombstoneGcModules;
  readonly #peerStates = new Map<NodeId, ReceivedHeartbeat>();
  /** The three timestamps that this member reports. */
  #announced: Omit<WatermarkState, "highestFence" | "siblingsAbove"> = NO_PROGRESS;
  #clusterWatermark = NO_TIMESTAMP;
  /** The highest fence of any member as of the last `#recompute`. `highestFence` adds this node's current values. */
  #highestReportedFence: HlcTimestamp;
  /** Readings of the slowest member's clock since this process started. */
  readonly #clockHistory: ClockHistory;
  /** The first fence that this process has raised in this generation. A pass up to it began after the last restart. */
  #firstFenceOfRun: HlcTimestamp | undefined;
  #generation: string;
  /** The generation in which the current pass began. */
  #passGeneration: string | undefined;
  /** The next local watermark, and whether it has waited out the copies of older versions that may be in flight. */
  #nextWatermark: { readonly compared: HlcTimestamp; waitedMs: number; isDue: boolean } | undefined;
  #tickWork: Promise<void> | undefined;
  /** The last fence that `adoptFence` has stored. `watermark.fence` rises before it is on disk, so it cannot tell. */
  #adoptedFence = NO_TIMESTAMP;
  /** What a watermark must exceed before it applies to `siblings` records; see `#enableModes`. */
  readonly siblingsLimit = new SiblingsLimit();

  constructor(options: TombstoneGcOptions, modules: TombstoneGcModules) {
    super(modules, {
      name: "gc-watermark",
      run: () => this.#tick(),
      everyMs: tickMsOf(options),
      isDisabled: options.forgetAfterMs === 0 || options.antiEntropyKeysPerSecond === 0,
    });
    this.#options = options;
    this.#modules = modules;
    this.#clockHistory = new ClockHistory(options);
    this.#generation = modules.generation();
    this.#highestReportedFence = modules.watermark.fence;
    this.siblingsLimit.note(modules.watermark.siblingsAbove);
    const { fence, flushed, local } = modules.watermark;
    // Reporting the stored fence lets passes up to it begin. They count for this node only if `flushed` is set; see
    // `#stillHasCompared`.
    this.#announce({ ...NO_PROGRESS, local, fence: flushed === undefined ? NO_TIMESTAMP : fence });
  }

  /** What this member reports in its heartbeat responses. */
  get state(): WatermarkState {
    const { generation, isFullyInSync } = this.#modules;
    // After a change of generation only `local` still holds. A member that is out of sync reports no progress at all.
    const isStale = generation() !== this.#generation;
    const known = isStale ? { ...NO_PROGRESS, local: this.#announced.local } : this.#announced;
    const state = isFullyInSync() ? known : NO_PROGRESS;
    return {
      ...state,
      highestFence: this.#highestReportedFence,
      siblingsAbove: this.siblingsLimit.threshold,
    };
  }

  /** Why the watermark cannot advance now; undefined if it can. */
  get blocker(): string | undefined {
    const { isAtBaseline, isFullyInSync, isInSync, isSteady, peers } = this.#modules;
    const { antiEntropyKeysPerSecond, forgetAfterMs } = this.#options;
    if (forgetAfterMs === 0) return "--forget-after-ms is 0";
    if (antiEntropyKeysPerSecond === 0) return "--anti-entropy-keys-per-second is 0";
    if (!isAtBaseline()) return "the cluster is starting";
    const peer = peers().find((one) => !isInSync(one));
    if (peer !== undefined) {
      const isResyncing = this.#peerStates.get(peer)?.isResyncing === true;
      return isResyncing ? `${peer} is resyncing` : `${peer} is down or not responding`;
    }
    if (!isFullyInSync())
      return "this member is resyncing, or lacks the newest cluster configuration";
    // A member with a different layout would compare different keys, so some keys might not be compared at all.
    return isSteady() ? undefined : "a rebalance or a configuration change is in progress";
  }

  /** The peer's local GC watermark; undefined while the peer is out of sync or has not reported. */
  watermarkOf(peer: NodeId): HlcTimestamp | undefined {
    const peerState = this.#peerStates.get(peer);
    const isUnknown = peerState === undefined || peerState.isResyncing;
    // While no member has a fence, no member has a watermark either, so the peer need not have reported it.
    return isUnknown && this.#highestReportedFence > NO_TIMESTAMP
      ? undefined
      : (peerState?.state.local ?? NO_TIMESTAMP);
  }

  /** No replica's write fence rejects a timestamp above this. */
  get highestFence(): HlcTimestamp {
    const { fence, local } = this.#modules.watermark;
    return Math.max(this.#highestReportedFence, fence, local) as HlcTimestamp;
  }

  /**
   * A write up to this timestamp is at least `forgetAfterMs` old. The fence alone would be too recent after the clocks
   * were set back, and the wall clock alone after they jumped forward.
   */
  get agedUpTo(): HlcTimestamp {
    const earlierMs = Math.max(0, this.#modules.clock.wallMs() - this.#options.forgetAfterMs);
    return Math.min(this.#highestReportedFence, timestampOfMs(earlierMs)) as HlcTimestamp;
  }

  onHeartbeatResponse(
    peer: NodeId,
    { watermark: state, resynchronising, wallMs }: HeartbeatResponse,
  ): void {
    const aheadMs = wallMs - this.#modules.clock.wallMs();
    this.#peerStates.set(peer, { state, isResyncing: resynchronising, aheadMs });
    this.siblingsLimit.note(state.siblingsAbove);
    this.#recompute();
  }

  /** The highest local GC watermark of any member. No cluster GC watermark has ever been higher. */
  get highestWatermark(): HlcTimestamp {
    const locals = [...this.#peerStates.values()].map(({ state }) => state.local);
    return Math.max(this.#modules.watermark.local, ...locals) as HlcTimestamp;
  }

  /**
   * The lowest local GC watermark that the members currently report. A member that is out of sync reports none, which
   * stops garbage collection, because its resync benefits from the remaining tombstones.
   */
  get lowestWatermark(): HlcTimestamp {
    return this.#lowest("local");
  }

  /** All members reject writes up to this timestamp, so a pass that begins now can raise the watermark to it. */
  get lowestFence(): HlcTimestamp {
    return this.#lowest("fence");
  }

  /**
   * The peers that keep the cluster GC watermark below the timestamp, or else this member. Those whose pass is missing
   * take precedence, because no `local` can rise before every `compared` has.
   */
  membersBehind(timestamp: HlcTimestamp): readonly string[] {
    const behind = (which: "compared" | "local"): readonly NodeId[] =>
      this.#modules
        .peers()
        .filter((peer) => (this.#peerStates.get(peer)?.state[which] ?? NO_TIMESTAMP) < timestamp);
    const withoutPass = behind("compared");
    if (withoutPass.length > 0) return withoutPass;
    const withoutWatermark = behind("local");
    return withoutWatermark.length > 0 ? withoutWatermark : ["this member"];
  }

  /** By when the write fence will pass the timestamp if nothing blocks it, in Unix milliseconds; 0 if it has. */
  agedAtMs(timestamp: HlcTimestamp): number {
    const { forgetAfterMs } = this.#options;
    if (timestamp <= this.lowestFence) return 0;
    // The fence rises only to clock readings of the current run, and in steps, so it may be one step late.
    const firstReading = this.#clockHistory.oldest;
    return (
      msOfTimestamp(Math.max(timestamp, firstReading) as HlcTimestamp) +
      forgetAfterMs * (1 + 1 / FENCE_STEPS)
    );
  }

  /** Up to this timestamp, all other members have everything that any replica has. */
  get watermarkOfOthers(): HlcTimestamp {
    const locals = this.#modules.peers().map((peer) => this.watermarkOf(peer) ?? NO_TIMESTAMP);
    return lowestOf(locals);
  }

  /** The highest cluster GC watermark so far. Every `local` has reached it, so no older version can reappear. */
  get clusterWatermark(): HlcTimestamp {
    return this.#clusterWatermark;
  }

  /** Whether registers are collected, once the watermark has passed them. */
  get collectsRegisters(): boolean {
    return this.#modules.watermark.registersAbove !== undefined;
  }

  /** Whether `siblings` records are collected, once the watermark has passed them. */
  get collectsSiblings(): boolean {
    return this.#modules.watermark.siblingsAbove !== undefined;
  }

  /** The watermark up to which version vectors are pruned. */
  get pruningWatermark(): HlcTimestamp {
    return this.watermarkFor("siblings", this.lowestWatermark);
  }

  /** A repair that may have been delayed must not add a value up to this timestamp to a record of this mode. */
  highestWatermarkFor(mode: Mode): HlcTimestamp {
    const highest = this.highestWatermark;
    return mode === "siblings" ? this.siblingsLimit.applied(highest) : highest;
  }

  /** The watermark if it applies to records of this mode (see `#enableModes`), otherwise {@link NO_TIMESTAMP}. */
  watermarkFor(mode: Mode, watermark: HlcTimestamp): HlcTimestamp {
    if (mode === "lww") return watermark;
    if (mode === "siblings") return this.siblingsLimit.applied(watermark);
    const above = this.#modules.watermark.registersAbove;
    return above !== undefined && watermark > above ? watermark : NO_TIMESTAMP;
  }

  /**
   * Call this before each time slice of a scrub pass. The scrub keeps the first time slice's result for the whole pass.
   * @returns the timestamp up to which all replicas reject new writes; {@link NO_TIMESTAMP} while that is not known for
   * all of them.
   */
  async beginPass(): Promise<HlcTimestamp> {
    this.#passGeneration = this.#modules.generation();
    await this.#tickWork;
    const isCurrent = this.#passGeneration === this.#generation;
    return isCurrent && this.blocker === undefined ? this.lowestFence : NO_TIMESTAMP;
  }

  /** Step 2 of the protocol: the scrub has found all of this node's keys equal on their replicas, or repaired them. */
  onPassComplete(fence: HlcTimestamp): void {
    if (this.#modules.generation() !== this.#passGeneration) return;
    if (fence > this.#announced.compared) this.#announce({ compared: fence });
  }

  /**
   * Stores the highest known fence. Call this before a copied partition counts as in sync. A collected Paxos register
   * takes its promise with it, and the sources reject older ballots by their fence instead. This node must do so too.
   *
   * @throws StorageError
   */
  async adoptFence(): Promise<void> {
    const { watermark, put } = this.#modules;
    const fence = this.highestFence;
    if (fence <= this.#adoptedFence) return;
    await put(watermark.raise({ fence }));
    this.#adoptedFence = fence;
  }

  /**
   * Called after this node has copied its data from its peers. It has all that they had, so it adopts their lowest
   * watermark.
   */
  async onCopied(): Promise<void> {
    const { watermark, peers, put, telemetry } = this.#modules;
    assert(peers().length > 0, "a node that has copied partitions has peers");
    const locals = peers().flatMap((peer) => this.watermarkOf(peer) ?? []);
    const lowest = lowestOf(locals);
    if (lowest <= watermark.local) return;
    try {
      await put(watermark.raise({ local: lowest }));
      this.#announce({ local: lowest });
    } catch (error) {
      this.noteFailure(error);
      telemetry.log.warn({ err: error }, "could not store the GC watermark");
    }
  }

  #tick(): Promise<void> {
    const next = this.#nextWatermark;
    if (next !== undefined) {
      // Counted in ticks, not by the clock: a process that was paused has yet to handle the messages of that time.
      next.waitedMs += tickMsOf(this.#options);
      // No await may lie between this and the check of `blocker`, so that both see the same timeout.
      next.isDue = next.waitedMs >= inFlightMsMax(this.#options, this.#modules.suspectAfterMsMax());
    }
    this.#tickWork = this.#advance();
    return this.#tickWork;
  }

  /** Raises the watermark and the fence if they are due. */
  async #advance(): Promise<void> {
    const { generation } = this.#modules;
    if (generation() !== this.#generation) {
      this.#generation = generation();
      this.#firstFenceOfRun = undefined;
      this.#nextWatermark = undefined;
      this.#announce({ ...NO_PROGRESS, local: this.#modules.watermark.local });
    }
    if (this.blocker !== undefined) return;
    try {
      await this.#enableModes();
      await this.#enableResumedPasses();
      await this.#raiseWatermark();
      await this.#raiseFence();
    } catch (error) {
      this.noteFailure(error);
      this.#modules.telemetry.log.warn({ err: error }, "could not store the GC watermark");
    }
  }

  /**
   * Starts to collect registers and `siblings` records. A data directory may come from a release that did not fence or
   * compare them: up to 0.5.0 for registers, and up to 0.7.0 for `siblings`. Its watermark proves nothing about them,
   * so collecting up to it could drop a live value or revive a deleted one.
   *
   * Invariant: only a watermark above the stored limit applies, and every fence above that limit follows the current
   * rules. The limit is the highest fence at a time without a `blocker`. The cluster is then at the baseline and all
   * members know it, so no old release can raise a fence again.
   *
   * The order (registers, `siblings`, then `#enableResumedPasses`) is that of the stored array, which allows no gaps.
   */
  async #enableModes(): Promise<void> {
    const { watermark, put } = this.#modules;
    if (!this.collectsRegisters) await put(watermark.raise({ registersAbove: this.highestFence }));
    // Any member's limit is safe for all, and `note` keeps the lowest. So after the first tick this changes nothing.
    this.siblingsLimit.note(this.highestFence);
    const siblingsAbove = this.siblingsLimit.threshold;
    if (siblingsAbove !== watermark.siblingsAbove) await put(watermark.raise({ siblingsAbove }));
  }

  /**
   * Lets scrub passes count that began before this node's last restart. That is safe only for passes that made this
   * data directory flush (`SyncBarrier`), which releases up to 0.7.0 did not do. As in `#enableModes`, none of them can
   * run again, so every pass up to a fence above the current highest flushes. That limit is stored as `flushed.above`.
   * A new directory id needs a new limit, because earlier passes compared the data that was lost.
   */
  async #enableResumedPasses(): Promise<void> {
    const { confirmedDirectory, put, watermark } = this.#modules;
    const directoryId = confirmedDirectory();
    if (directoryId === undefined || directoryId === watermark.flushed?.directoryId) return;
    await put(watermark.raise({ flushed: { directoryId, above: this.highestFence } }));
  }

  /** Step 3 of the protocol. */
  async #raiseWatermark(): Promise<void> {
    const { commits, watermark, generation, put } = this.#modules;
    const lowest = this.#lowest("compared");
    if (!this.#stillHasCompared(lowest) || lowest <= watermark.local) return;
    this.#nextWatermark ??= { compared: lowest, waitedMs: 0, isDue: false };
    if (!this.#nextWatermark.isDue) return;
    // Passes that ended during the wait need a wait of their own, and a member may have withdrawn its progress.
    const compared = Math.min(this.#nextWatermark.compared, lowest) as HlcTimestamp;
    this.#nextWatermark = undefined;
    // A power loss would undo writes without fsync, and bring back the older versions that they replaced.
    await commits.flush();
    if (generation() !== this.#generation || compared <= watermark.local) return;
    await put(watermark.raise({ local: compared }));
    this.#announce({ local: compared });
  }

  /**
   * Whether this node still stores what the passes up to `compared` saw on it. A crash could have undone an unsynced
   * tombstone after a pass had seen it. So the passes must have begun in this run, or have made this node flush.
   */
  #stillHasCompared(compared: HlcTimestamp): boolean {
    const { confirmedDirectory, watermark } = this.#modules;
    const { flushed } = watermark;
    if (this.#firstFenceOfRun !== undefined && compared >= this.#firstFenceOfRun) return true;
    return (
      flushed !== undefined &&
      flushed.directoryId === confirmedDirectory() &&
      compared > flushed.above
    );
  }

  /** Step 1 of the protocol. */
  async #raiseFence(): Promise<void> {
    const { watermark, put } = this.#modules;
    const reading = this.#agedClockReading();
    const riseMs = msOfTimestamp(reading) - msOfTimestamp(this.#highestReportedFence);
    const isDue = riseMs >= this.#options.forgetAfterMs / FENCE_STEPS;
    // Another member's higher fence is adopted immediately, because that member has already waited `forgetAfterMs`.
    const fence = isDue ? reading : this.#highestReportedFence;
    if (fence <= watermark.fence) return;
    await put(watermark.raise({ fence }));
    this.#firstFenceOfRun ??= fence;
    this.#announce({ fence });
  }

  /** What the slowest member's clock showed `forgetAfterMs` ago. */
  #agedClockReading(): HlcTimestamp {
    const { clock, peers } = this.#modules;
    const now = awakeNow(clock);
    const peersAheadMs = peers().map((peer) => this.#peerStates.get(peer)?.aheadMs ?? 0);
    const slowestMs = clock.wallMs() + Math.min(0, ...peersAheadMs);
    return this.#clockHistory.advance(now, timestampOfMs(Math.max(0, slowestMs)));
  }

  #announce(state: Partial<typeof NO_PROGRESS>): void {
    const { watermark, telemetry } = this.#modules;
    this.#announced = { ...this.#announced, ...state };
    telemetry.metrics.gcWatermark.with().set(msOfTimestamp(watermark.local) / 1_000);
    this.#recompute();
  }

  /** The cluster GC watermark and the highest fence never decrease, even if a member reports less during a resync. */
  #recompute(): void {
    this.#clusterWatermark = Math.max(
      this.#clusterWatermark,
      this.#lowest("local"),
    ) as HlcTimestamp;
    const fences = [...this.#peerStates.values()].map(({ state }) => state.highestFence);
    this.#highestReportedFence = Math.max(
      this.#highestReportedFence,
      this.#modules.watermark.fence,
      ...fences,
    ) as HlcTimestamp;
  }

  #lowest(which: keyof typeof NO_PROGRESS): HlcTimestamp {
    const { peers } = this.#modules;
    const others = peers().map((peer) => this.#peerStates.get(peer)?.state[which] ?? NO_TIMESTAMP);
    return Math.min(this.#announced[which], ...others) as HlcTimestamp;
  }
}

function lowestOf(timestamps: readonly HlcTimestamp[]): HlcTimestamp {
  return timestamps.length === 0 ? NO_TIMESTAMP : (Math.min(...timestamps) as HlcTimestamp);
}

/** The wait of step 3: how long after a pass a copy of an older version may still be in flight. */
function inFlightMsMax(options: TombstoneGcOptions, suspectAfterMs: number): number {
  const { forgetAfterMs, heartbeatEveryMs, requestTimeoutMaxMs } = options;
  // The wait has two parts. `deliveryMs` is how long the failure detector may take to suspect a peer that a repair
  // has not reached: one interval to send a heartbeat, its timeout, and at most another interval to notice that.
  const deliveryMs = Math.max(DELIVERY_MS_MIN, suspectAfterMs + 2 * heartbeatEveryMs);
  // The other part is the longest request timeout, during which a read may still write back a value that the pass has
  // replaced. Each member waits out its own requests, so the limits of other members do not matter. `forgetAfterMs`
  // is never the smaller of the two in a configuration that the command line accepts.
  return Math.min(requestTimeoutMaxMs, forgetAfterMs) + deliveryMs;
}

function tickMsOf({ forgetAfterMs }: TombstoneGcOptions): number {
  return Math.min(Math.max(forgetAfterMs / FENCE_STEPS, TICK_MS_MIN), TICK_MS_MAX);
}
