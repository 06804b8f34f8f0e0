import { assert } from "../../core/assert.ts";
import { msOfTimestamp, NO_TIMESTAMP, timestampOfMs } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { WatermarkState, HeartbeatResponse } from "../../core/messages/heartbeat.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import type { GcWatermark } from "../store/gc-watermark.ts";

export interface TombstoneGcOptions {
  /** 0: nothing is forgotten. */
  readonly forgetAfterMs: number;
}

interface TombstoneGcModules {
  readonly clock: Clock;
  readonly commits: Pick<CommitQueue, "flush">;
  readonly floor: GcWatermark;
  readonly peers: () => readonly NodeId[];
  /** No partition is moving, and all other members know that. */
  readonly isSteady: () => boolean;
  /** The peer is up and holds what it acknowledged. */
  readonly isInSync: (peer: NodeId) => boolean;
  /** Changes when this node's directory turns out to lack something, and when keys move to other replicas. */
  readonly generation: () => string;
  /** This node holds what it acknowledged, and knows of all buckets. */
  readonly isFullyInSync: () => boolean;
  readonly put: (write: StorageWrite) => Promise<void>;
  readonly telemetry: Telemetry;
}

interface Heard {
  readonly state: WatermarkState;
  readonly isLacking: boolean;
  /** How far the peer's wall clock is ahead of this node's. */
  readonly aheadMs: number;
}

const NOTHING = { fence: NO_TIMESTAMP, compared: NO_TIMESTAMP, floor: NO_TIMESTAMP };

/**
 * Finds out, together with all members, up to which stamp deletes and expired values can be forgotten because no
 * older version can come back. The members put up a fence, compare all keys and then raise their floors. Each
 * comparison of all keys takes them one step further, unless a member is away or lacks something.
 * docs/design/005-forgetting.md
 */
export class TombstoneGc {
  readonly #options: TombstoneGcOptions;
  readonly #modules: TombstoneGcModules;
  readonly #heard = new Map<NodeId, Heard>();
  #announced: Omit<WatermarkState, "highestFence"> = NOTHING;
  #clusterWatermark = NO_TIMESTAMP;
  #highestFence: HlcTimestamp;
  /** What the slowest clock showed at moments of this run, oldest first. */
  #readings: readonly { readonly at: Instant; readonly stamp: HlcTimestamp }[] = [];
  /** The first fence of this run: what was compared before it may have been lost since. */
  #since: HlcTimestamp | undefined;
  #generation: string;

  constructor(options: TombstoneGcOptions, modules: TombstoneGcModules) {
    this.#options = options;
    this.#modules = modules;
    this.#generation = modules.generation();
    this.#highestFence = modules.floor.fence;
    this.#announce({ ...NOTHING, floor: modules.floor.floor });
  }

  get state(): WatermarkState {
    const { generation, isFullyInSync } = this.#modules;
    const isStale = generation() !== this.#generation;
    const known = isStale ? { ...NOTHING, floor: this.#announced.floor } : this.#announced;
    const state = isFullyInSync() ? known : NOTHING;
    return { ...state, highestFence: this.#highestFence };
  }

  /** Up to this stamp the peer has all that any replica holds; undefined while it lacks something or was not heard. */
  floorOf(peer: NodeId): HlcTimestamp | undefined {
    const heard = this.#heard.get(peer);
    const isUnknown = heard === undefined || heard.isLacking;
    return isUnknown && this.#highestFence > NO_TIMESTAMP
      ? undefined
      : (heard?.state.floor ?? NO_TIMESTAMP);
  }

  /** No replica refuses a write that is stamped above this. */
  get highestFence(): HlcTimestamp {
    return this.#highestFence;
  }

  onHeard(peer: NodeId, { floor: state, resynchronising, wallMs }: HeartbeatResponse): void {
    const aheadMs = wallMs - this.#modules.clock.wallMs();
    this.#heard.set(peer, { state, isLacking: resynchronising, aheadMs });
    this.#judge();
  }

  /** The highest floor of any member. No horizon was ever higher. */
  get highestWatermark(): HlcTimestamp {
    const floors = [...this.#heard.values()].map(({ state }) => state.floor);
    return Math.max(this.#modules.floor.floor, ...floors) as HlcTimestamp;
  }

  /**
   * The lowest floor that the members announce at present. A member that lacks something announces none, so that
   * nothing is dropped: deletes that are still there help it.
   */
  get lowestWatermark(): HlcTimestamp {
    return this.#lowest("floor");
  }

  /** Up to this stamp all other members hold whatever any replica holds. */
  get watermarkOfOthers(): HlcTimestamp {
    const floors = this.#modules.peers().map((peer) => this.floorOf(peer) ?? NO_TIMESTAMP);
    return floors.length === 0 ? NO_TIMESTAMP : (Math.min(...floors) as HlcTimestamp);
  }

  /** Up to this stamp no older version comes back, because all floors were at least as high. */
  get clusterWatermark(): HlcTimestamp {
    return this.#clusterWatermark;
  }

  /**
   * To be called before all keys are compared.
   * @returns the stamp up to which no replica takes new writes; {@link NO_TIMESTAMP} while that is not known of all
   * replicas.
   */
  async begin(): Promise<HlcTimestamp> {
    const { generation, isSteady, isInSync, isFullyInSync, peers } = this.#modules;
    if (generation() !== this.#generation) {
      this.#generation = generation();
      this.#since = undefined;
      this.#announce({ ...NOTHING, floor: this.#modules.floor.floor });
    }
    if (this.#options.forgetAfterMs === 0) return NO_TIMESTAMP;
    // A member with another layout would compare other keys, and some keys might be compared by nobody.
    if (!isFullyInSync() || !peers().every(isInSync) || !isSteady()) return NO_TIMESTAMP;
    try {
      await this.#raiseWatermark();
      await this.#raiseFence();
    } catch (error) {
      this.#modules.telemetry.log.warn({ err: error }, "could not store the GC watermark");
      return NO_TIMESTAMP;
    }
    return this.#lowest("fence");
  }

  /** Called when, since `begin`, all keys that this node has to compare were found alike, or repaired. */
  compared(fence: HlcTimestamp): void {
    if (this.#modules.generation() !== this.#generation) return;
    if (fence > this.#announced.compared) this.#announce({ compared: fence });
  }

  /**
   * Called when this directory was copied from others: it holds what they all held, and takes over their lowest
   * floor.
   */
  async copied(): Promise<void> {
    const { floor, peers, put, telemetry } = this.#modules;
    assert(peers().length > 0, "a node that has copied partitions has peers");
    const floors = peers().flatMap((peer) => this.floorOf(peer) ?? []);
    const lowest = Math.min(...(floors.length === 0 ? [NO_TIMESTAMP] : floors)) as HlcTimestamp;
    if (lowest <= floor.floor) return;
    try {
      await put(floor.raise({ floor: lowest }));
      this.#announce({ floor: lowest });
    } catch (error) {
      telemetry.log.warn({ err: error }, "could not store the GC watermark");
    }
  }

  async #raiseWatermark(): Promise<void> {
    const { commits, floor, put } = this.#modules;
    const compared = this.#lowest("compared");
    if (this.#since === undefined || compared < this.#since || compared <= floor.floor) return;
    // A power loss would undo async writes, and bring back the older versions that they replaced.
    await commits.flush();
    await put(floor.raise({ floor: compared }));
    this.#announce({ floor: compared });
  }

  async #raiseFence(): Promise<void> {
    const { floor, put } = this.#modules;
    // Another member's higher fence is taken over at once, because that member has waited for it.
    const fence = Math.max(this.#earlierReading(), this.#highestFence) as HlcTimestamp;
    if (fence <= floor.fence) return;
    await put(floor.raise({ fence }));
    this.#since ??= fence;
    this.#announce({ fence });
  }

  /**
   * What the slowest clock showed `forgetAfterMs` ago. To subtract that time from its present reading would not do:
   * if the clock was set since, deletes of a minute ago would look old.
   */
  #earlierReading(): HlcTimestamp {
    const { clock, peers } = this.#modules;
    const now = clock.now();
    const aheadMs = Math.min(0, ...peers().map((peer) => this.#heard.get(peer)?.aheadMs ?? 0));
    const stamp = timestampOfMs(Math.max(0, clock.wallMs() + aheadMs));
    const readings = [...this.#readings, { at: now, stamp }];
    const isOld = ({ at }: { readonly at: Instant }): boolean =>
      now - at >= this.#options.forgetAfterMs;
    const old = readings.findLast(isOld);
    this.#readings = readings.filter((reading) => reading === old || !isOld(reading));
    // Clocks that were set back since then mint below the old reading.
    return Math.min(old?.stamp ?? NO_TIMESTAMP, stamp) as HlcTimestamp;
  }

  #announce(state: Partial<typeof NOTHING>): void {
    const { floor, telemetry } = this.#modules;
    this.#announced = { ...this.#announced, ...state };
    telemetry.metrics.floor.with().set(msOfTimestamp(floor.floor) / 1_000);
    this.#judge();
  }

  #judge(): void {
    this.#clusterWatermark = Math.max(
      this.#clusterWatermark,
      this.#lowest("floor"),
    ) as HlcTimestamp;
    const fences = [...this.#heard.values()].map(({ state }) => state.highestFence);
    this.#highestFence = Math.max(
      this.#highestFence,
      this.#modules.floor.fence,
      ...fences,
    ) as HlcTimestamp;
  }

  #lowest(which: keyof typeof NOTHING): HlcTimestamp {
    const { peers } = this.#modules;
    const others = peers().map((peer) => this.#heard.get(peer)?.state[which] ?? NO_TIMESTAMP);
    return Math.min(this.#announced[which], ...others) as HlcTimestamp;
  }
}
