import { hex } from "../../core/encoding/bytes.ts";
import { ACTOR_BYTES } from "../../core/causal/causal-context.ts";
import { Hlc, msOfTimestamp, timestampOfMs, TIMESTAMPS_PER_MS } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { parseActorId } from "../../core/ids.ts";
import type { ActorId } from "../../core/ids.ts";
import type { Dot } from "../../core/version/dot.ts";
import { sleep } from "../../ports/clock.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { StorageError } from "../../ports/storage.ts";

/** How far ahead of the clock the persisted lease may reach: what a restart has to wait out. */
const LEASE_MS = 200;
const LEASE_TIMESTAMPS = LEASE_MS * TIMESTAMPS_PER_MS;
/** How long a lease may take to be stored before a version that can do without it is minted at once. */
const PATIENCE_MS = 100;
/** Operations give up when their time is over, but what they began waits until the disk answers. Some 50 MB. */
const WAITING_MAX = 65_536;

interface StampLeaseModules {
  readonly clock: Clock;
  readonly rng: Rng;
  /** How far ahead another right clock can be. */
  readonly clockOffsetMaxMs: number;
  /**
   * Called before minting: the clock may have jumped since the operation began, and then all later stamps of this
   * node would lie as far ahead.
   * @throws KvError `clock-unsafe`
   */
  readonly checkClock: () => void;
  /** Stores the lease, synced. */
  readonly persist: (lease: HlcTimestamp) => Promise<void>;
}

/**
 * The node's HLC under a persisted lease: no stamp at or above the lease is minted before a larger
 * lease is on disk, so a restarted node mints above everything it minted before, whatever its wall
 * clock says by then. Without a lease it mints as an actor of this run alone, for versions that bear it.
 */
export class TimestampLease implements Timestamps {
  readonly #directory: { readonly actor: ActorId };
  readonly #modules: StampLeaseModules;
  readonly #hlc: Hlc;
  #lease: HlcTimestamp;
  #renewal: Promise<void> | undefined;
  /** When the renewal under way began. */
  #renewingSince: Instant = 0;
  #waiting = 0;
  /** As which this run mints without a lease; random, so that nobody else ever mints as it. */
  #passingActor: ActorId | undefined;

  private constructor(opts: { actor: ActorId; lease: HlcTimestamp }, modules: StampLeaseModules) {
    this.#directory = opts;
    this.#modules = modules;
    this.#lease = opts.lease;
    this.#hlc = new Hlc(opts.lease);
  }

  /** Waits until the wall clock has passed the lease, at most as long as a lease reaches ahead. */
  static async open(
    opts: { actor: ActorId; lease: HlcTimestamp },
    modules: StampLeaseModules,
  ): Promise<TimestampLease> {
    const aheadMs = opts.lease / TIMESTAMPS_PER_MS - modules.clock.wallMs();
    if (aheadMs > 0) await sleep(modules.clock, Math.min(aheadMs, LEASE_MS));
    return new TimestampLease(opts, modules);
  }

  /** Changes when the directory renews it. */
  get actor(): ActorId {
    return this.#directory.actor;
  }

  get lastAssigned(): HlcTimestamp {
    return this.#hlc.last;
  }

  reading(): HlcTimestamp {
    return timestampOfMs(this.#modules.clock.wallMs());
  }

  latest(told: HlcTimestamp): HlcTimestamp {
    const { clock, clockOffsetMaxMs } = this.#modules;
    const reading = this.reading();
    if (told <= reading) return reading;
    const most = timestampOfMs(clock.wallMs() + clockOffsetMaxMs);
    return told < most ? told : most;
  }

  /** Renews in the background once less than half of the lease is left. */
  prepare(): void {
    if (this.#renewal !== undefined) return;
    if (this.#headroom(this.#modules.clock.wallMs()) < LEASE_TIMESTAMPS / 2) {
      this.#renew().catch(() => {
        // The commit queue has reported the error, and whoever mints next meets it again.
      });
    }
  }

  mint(): HlcTimestamp | Promise<HlcTimestamp> {
    this.#modules.checkClock();
    // Read once: the process may stand still between two readings, and the second might then lie past the lease.
    const wallMs = this.#modules.clock.wallMs();
    return this.#headroom(wallMs) > 0 ? this.#hlc.mint(wallMs) : this.#assignLater();
  }

  assignPromptly(): Dot | Promise<Dot> {
    this.#modules.checkClock();
    const wallMs = this.#modules.clock.wallMs();
    if (this.#headroom(wallMs) > 0) return { stamp: this.#hlc.mint(wallMs), actor: this.actor };
    // Otherwise every write would leave something behind that waits until the disk answers.
    const isHanging = this.#renewal !== undefined && this.#patienceLeftMs <= 0;
    return isHanging ? this.#assignWithoutLease(wallMs) : this.#assignInTime();
  }

  async #assignInTime(): Promise<Dot> {
    const { checkClock, clock } = this.#modules;
    const leased = this.#assignLater().catch((error: unknown) => {
      if (error instanceof StorageError) return undefined;
      throw error;
    });
    let timer: Timer | undefined;
    const late = new Promise<undefined>((resolve) => {
      timer = clock.after(Math.max(0, this.#patienceLeftMs), () => resolve(undefined));
    });
    const stamp = await Promise.race([leased, late]).finally(() => timer?.cancel());
    if (stamp !== undefined) return { stamp, actor: this.actor };
    checkClock();
    return this.#assignWithoutLease(clock.wallMs());
  }

  #assignWithoutLease(wallMs: number): Dot {
    this.#passingActor ??= parseActorId(hex(this.#modules.rng.bytes(ACTOR_BYTES)));
    return { stamp: this.#hlc.mint(wallMs), actor: this.#passingActor };
  }

  /** For the renewal under way. */
  get #patienceLeftMs(): number {
    return this.#renewingSince + PATIENCE_MS - this.#modules.clock.now();
  }

  /** The clock may have passed the new lease before that was on the disk. The stamp then lags behind the clock. */
  async #assignLater(): Promise<HlcTimestamp> {
    if (this.#waiting >= WAITING_MAX) {
      throw new StorageError(
        "io",
        "too many writes are waiting for the timestamp lease to be stored",
      );
    }
    this.#waiting += 1;
    try {
      do await this.#renew();
      while (this.#hlc.last + 1 >= this.#lease);
    } finally {
      this.#waiting -= 1;
    }
    this.#modules.checkClock();
    const lastMs = msOfTimestamp((this.#lease - 1) as HlcTimestamp);
    return this.#hlc.mint(Math.min(this.#modules.clock.wallMs(), lastMs));
  }

  /** Stamps between the next one and the lease. */
  #headroom(wallMs: number): number {
    return this.#lease - this.#next(wallMs);
  }

  #next(wallMs: number): number {
    return Math.max(timestampOfMs(wallMs), this.#hlc.last + 1);
  }

  #renew(): Promise<void> {
    if (this.#renewal !== undefined) return this.#renewal;
    this.#renewingSince = this.#modules.clock.now();
    this.#renewal = this.#persistLease().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async #persistLease(): Promise<void> {
    this.#modules.checkClock();
    const lease = (this.#next(this.#modules.clock.wallMs()) + LEASE_TIMESTAMPS) as HlcTimestamp;
    await this.#modules.persist(lease);
    this.#lease = lease;
  }
}
