import type { HlcTimestamp } from "../core/hlc.ts";
import type { ActorId } from "../core/ids.ts";
import type { Dot } from "../core/version/dot.ts";

/** Mints stamps that this node never mints again, not even after a crash. */
export interface Timestamps {
  readonly actor: ActorId;
  /**
   * The present reading of the wall clock; nothing is minted. Expiry is judged by this reading, not by minted
   * stamps. A single write under a clock that ran ahead leaves minted stamps ahead, and fresh values would then
   * count as expired until the clock has caught up.
   */
  reading(): HlcTimestamp;
  /**
   * The later of that and a reading that others have told. A clock that is too far ahead is wrong, and counts only as
   * far as a right one can be ahead.
   */
  latest(told: HlcTimestamp): HlcTimestamp;
  /** Called when a write begins, so that whatever minting may have to wait for is already under way. */
  prepare(): void;
  /** Above everything this node minted before. @throws KvError `clock-unsafe`, and whatever storage throws. */
  mint(): HlcTimestamp | Promise<HlcTimestamp>;
  /**
   * As `mint`, for a version that need not follow others of its actor. So no disk that is full, slow or hanging keeps it
   * waiting for long: it then gets an actor that no other run of any node has.
   *
   * @throws KvError `clock-unsafe`
   */
  assignPromptly(): Dot | Promise<Dot>;
}
