import type { HlcTimestamp } from "../core/hlc.ts";
import type { ActorId } from "../core/ids.ts";
import type { Dot } from "../core/version/dot.ts";

/** Assigns HLC timestamps that this node never assigns again, even after a crash. */
export interface Timestamps {
  /** Identifies this node's data directory and run. It breaks ties between equal timestamps. */
  readonly actor: ActorId;
  /**
   * The current wall clock reading; no timestamp is assigned. Expiry uses this reading instead of the HLC. A single
   * write while the clock was ahead leaves the HLC ahead, and new values would then count as expired until the clock
   * caught up.
   */
  reading(): HlcTimestamp;
  /**
   * The later of `reading()` and a reading reported by another node. The other reading is capped at the maximum allowed
   * clock skew.
   */
  latest(reported: HlcTimestamp): HlcTimestamp;
  /** Called when a write begins, to start early any lease renewal that the assignment might have to wait for. */
  prepare(): void;
  /**
   * A timestamp above all that this node has assigned.
   * @throws KvError `clock-unsafe`, and any storage error.
   */
  assign(): HlcTimestamp | Promise<HlcTimestamp>;
  /**
   * Like `assign`, for a version that need not be ordered after the other versions of its actor. It does not wait long
   * for a full, slow or hanging disk, but falls back to a temporary actor that is unique to this run.
   *
   * @throws KvError `clock-unsafe`
   */
  assignPromptly(): Dot | Promise<Dot>;
}
