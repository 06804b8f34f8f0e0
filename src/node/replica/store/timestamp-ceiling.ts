import { assert } from "../../../core/assert.ts";
import { hex } from "../../../core/encoding/bytes.ts";
import { ACTOR_BYTES } from "../../../core/encoding/actor.ts";
import {
  Hlc,
  msOfTimestamp,
  timestampOfMs,
  TIMESTAMPS_PER_MS,
  type HlcTimestamp,
} from "../../../core/hlc.ts";
import { parseActorId, type ActorId } from "../../../core/ids.ts";
import type { Dot } from "../../../core/version/dot.ts";
import { sleep, type Clock, type Instant, type Timer } from "../../../ports/clock.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { Timestamps } from "../../../ports/timestamps.ts";
import { StorageError } from "../../../ports/storage.ts";

/** How far ahead of the clock the stored ceiling reaches. A restart waits for at most this long. */
const HEADROOM_MS = 200;
const HEADROOM_TIMESTAMPS = HEADROOM_MS * TIMESTAMPS_PER_MS;
/** How long `assignPromptly` waits for a ceiling to be stored before it proceeds without one. */
const WAIT_MS_MAX = 100;
/** The limit on waiters, about 50 MB. Operations time out, but their waits last until the disk responds. */
const WAITING_MAX = 65_536;

interface TimestampCeilingModules {
  readonly clock: Clock;
  readonly rng: Rng;
  /** How far ahead another node's clock can be without being considered skewed. */
  readonly clockOffsetMaxMs: number;
  /**
   * Called before assigning a timestamp. The clock may have jumped since the operation began, and all later timestamps
   * of this node would then be just as far ahead.
   * @throws KvError `clock-unsafe`
   */
  readonly checkClock: () => void;
  /** Stores the ceiling with fsync. */
  readonly persist: (ceiling: HlcTimestamp) => Promise<void>;
  /** How a temporary actor begins: `temporaryActorPrefix` of the current configuration. */
  readonly actorPrefix: () => string | undefined;
}

/** An actor for this run alone. It is random, and begins with the cluster's prefix as soon as that is known. */
export function createTemporaryActor({
  actorPrefix,
  rng,
}: Pick<TimestampCeilingModules, "actorPrefix" | "rng">): () => ActorId {
  const random = parseActorId(hex(rng.bytes(ACTOR_BYTES)));
  let prefixed: ActorId | undefined;
  return () => {
    if (prefixed !== undefined) return prefixed;
    const prefix = actorPrefix();
    if (prefix === undefined) return random;
    prefixed = parseActorId(prefix + random.slice(prefix.length));
    return prefixed;
  };
}

/**
 * Assigns the HLC timestamps of the writes that this node coordinates.
 *
 * What must hold: this clock never returns a timestamp twice for one actor, even across a restart. Say n1 writes the
 * sibling A at timestamp 500, which reaches only n2, and restarts with its clock set back. If it then wrote B at 500
 * too, two values would have one identity, and a merge would drop one. (An `lww` write may instead take the successor
 * of its key's newest timestamp. Such ties are broken by write id.)
 *
 * Storing every timestamp would cost an fsync per write. So the node stores a ceiling, `HEADROOM_MS` ahead of its
 * clock. It assigns only timestamps below the stored ceiling, and renews the ceiling in the background while writes
 * arrive. A restarted node continues above the ceiling, whatever its wall clock says.
 *
 * If the disk is too slow or too full to store a ceiling, `assign` waits or fails. `assignPromptly` goes on under a
 * temporary actor that exists only in this run, so its timestamps cannot collide with those of any other run. `lww`
 * writes use it.
 */
export class TimestampCeiling implements Timestamps {
  readonly #directory: { readonly actor: ActorId };
  readonly #modules: TimestampCeilingModules;
  readonly #hlc: Hlc;
  #storedCeiling: HlcTimestamp;
  #renewal: Promise<void> | undefined;
  /** When the current renewal started. */
  #renewingSince: Instant = 0;
  #waiterCount = 0;
  /** The actor for versions created without a ceiling. No other run or node uses it. */
  #temporaryActor: (() => ActorId) | undefined;

  private constructor(
    opts: { actor: ActorId; ceiling: HlcTimestamp },
    modules: TimestampCeilingModules,
  ) {
    this.#directory = opts;
    this.#modules = modules;
    this.#storedCeiling = opts.ceiling;
    this.#hlc = new Hlc(opts.ceiling);
  }

  /**
   * Waits until the wall clock has passed the stored ceiling, for at most `HEADROOM_MS`. Timestamps continue above the
   * ceiling, and would otherwise start ahead of the clock.
   *
   * @param opts the data directory. The object is kept, because its `actor` can change.
   */
  static async open(
    opts: { actor: ActorId; ceiling: HlcTimestamp },
    modules: TimestampCeilingModules,
  ): Promise<TimestampCeiling> {
    const aheadMs = opts.ceiling / TIMESTAMPS_PER_MS - modules.clock.wallMs();
    if (aheadMs > 0) await sleep(modules.clock, Math.min(aheadMs, HEADROOM_MS));
    return new TimestampCeiling(opts, modules);
  }

  /** Can change during a run: `Directory` renews it if `siblings` versions that it created may have left the disk. */
  get actor(): ActorId {
    return this.#directory.actor;
  }

  get lastAssigned(): HlcTimestamp {
    return this.#hlc.last;
  }

  /** No timestamp assigned so far is higher, even if the wall clock has been set back. */
  get current(): number {
    return Math.max(this.#hlc.last, this.reading());
  }

  /** The wall clock as a timestamp. Nothing is assigned. */
  reading(): HlcTimestamp {
    return timestampOfMs(this.#modules.clock.wallMs());
  }

  /** The later of `reading()` and another node's reading, capped at the allowed skew. Used to judge expiry. */
  latest(reported: HlcTimestamp): HlcTimestamp {
    const { clock, clockOffsetMaxMs } = this.#modules;
    const reading = this.reading();
    if (reported <= reading) return reading;
    const highestPlausible = timestampOfMs(clock.wallMs() + clockOffsetMaxMs);
    return reported < highestPlausible ? reported : highestPlausible;
  }

  /**
   * Called when a write begins. Renews in the background once less than half of the headroom is left, so that under
   * steady writes an fsync of up to `HEADROOM_MS / 2` delays none of them.
   */
  prepare(): void {
    if (this.#renewal !== undefined) return;
    if (this.#headroom(this.#modules.clock.wallMs()) < HEADROOM_TIMESTAMPS / 2) {
      this.#renew().catch(() => {
        // The commit queue has reported the error, and the next assignment will run into it again.
      });
    }
  }

  assign(): HlcTimestamp | Promise<HlcTimestamp> {
    this.#modules.checkClock();
    // Read the clock once. The process may stall between two readings, and the second might be past the ceiling.
    const wallMs = this.#modules.clock.wallMs();
    return this.#headroom(wallMs) > 0 ? this.#hlc.assign(wallMs) : this.#assignAfterRenewal();
  }

  /** Returns the timestamp together with its actor (a `Dot`), because that may be the temporary one. */
  assignPromptly(): Dot | Promise<Dot> {
    this.#modules.checkClock();
    const wallMs = this.#modules.clock.wallMs();
    if (this.#headroom(wallMs) > 0)
      return { timestamp: this.#hlc.assign(wallMs), actor: this.actor };
    // Do not wait for a hanging disk, or every write would leave a waiter behind.
    const isHanging = this.#renewal !== undefined && this.#waitLeftMs <= 0;
    return isHanging ? this.#assignWithoutCeiling(wallMs) : this.#assignOrFallBack();
  }

  /** Waits up to `WAIT_MS_MAX` for a new ceiling, and then falls back to the temporary actor. */
  async #assignOrFallBack(): Promise<Dot> {
    const { checkClock, clock } = this.#modules;
    const assigned = this.#assignAfterRenewal().catch((error: unknown) => {
      if (error instanceof StorageError) return undefined;
      throw error;
    });
    let timer: Timer | undefined;
    const timeout = new Promise<undefined>((resolve) => {
      timer = clock.after(Math.max(0, this.#waitLeftMs), () => resolve(undefined));
    });
    const timestamp = await Promise.race([assigned, timeout]).finally(() => timer?.cancel());
    if (timestamp !== undefined) return { timestamp, actor: this.actor };
    checkClock();
    return this.#assignWithoutCeiling(clock.wallMs());
  }

  #assignWithoutCeiling(wallMs: number): Dot {
    this.#temporaryActor ??= createTemporaryActor(this.#modules);
    return { timestamp: this.#hlc.assign(wallMs), actor: this.#temporaryActor() };
  }

  /** How much longer to wait for the current renewal. */
  get #waitLeftMs(): number {
    return this.#renewingSince + WAIT_MS_MAX - this.#modules.clock.now();
  }

  /** Assigns after renewing the ceiling. If the clock has passed the new one by then, the timestamp lags behind it. */
  async #assignAfterRenewal(): Promise<HlcTimestamp> {
    if (this.#waiterCount >= WAITING_MAX) {
      throw new StorageError(
        "io",
        "too many writes are waiting for the timestamp ceiling to be stored",
      );
    }
    this.#waiterCount += 1;
    try {
      // A renewal that was already running may not reach far enough, or other waiters may have used it up.
      do await this.#renew();
      while (this.#hlc.last + 1 >= this.#storedCeiling);
    } finally {
      this.#waiterCount -= 1;
    }
    this.#modules.checkClock();
    const lastMs = msOfTimestamp((this.#storedCeiling - 1) as HlcTimestamp);
    const timestamp = this.#hlc.assign(Math.min(this.#modules.clock.wallMs(), lastMs));
    assert(timestamp < this.#storedCeiling, "a timestamp is below the stored ceiling");
    return timestamp;
  }

  /** The number of timestamps left below the ceiling. */
  #headroom(wallMs: number): number {
    return this.#storedCeiling - this.#nextTimestamp(wallMs);
  }

  #nextTimestamp(wallMs: number): number {
    return Math.max(timestampOfMs(wallMs), this.#hlc.last + 1);
  }

  #renew(): Promise<void> {
    if (this.#renewal !== undefined) return this.#renewal;
    this.#renewingSince = this.#modules.clock.now();
    this.#renewal = this.#persistCeiling().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async #persistCeiling(): Promise<void> {
    this.#modules.checkClock();
    const ceiling = (this.#nextTimestamp(this.#modules.clock.wallMs()) +
      HEADROOM_TIMESTAMPS) as HlcTimestamp;
    await this.#modules.persist(ceiling);
    this.#storedCeiling = ceiling;
  }
}
