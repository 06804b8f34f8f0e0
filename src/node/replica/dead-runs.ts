import { compareBytes } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ReadTicket, RecordCache } from "../store/record-cache.ts";

/** Damage on the disk shows when records are read again, so nothing is remembered for longer. */
const RUN_MS_MAX = 60_000;

/** A run that is being read. */
interface Begun {
  readonly partition: number;
  /** Below all its addresses. */
  readonly after: Uint8Array;
  readonly aliveAt: HlcTimestamp;
  readonly ticket: ReadTicket;
  readonly readAt: Instant;
}

interface DeadRun extends Begun {
  /** Nothing up to this address is alive. */
  readonly through: Uint8Array;
}

interface DeadRunsModules {
  /** Its tickets tell whether anything may have been written since a partition was read. */
  readonly cache: Pick<RecordCache, "partitionTicket">;
  readonly clock: Clock;
}

/**
 * Runs of records that were all found dead lately, one for each partition. The next page, and other listings, pass over
 * them without reading. What is dead at one reading of a clock is so at all later ones, until the next write.
 */
export class DeadRuns {
  readonly #modules: DeadRunsModules;
  readonly #runs = new Map<number, DeadRun>();

  constructor(modules: DeadRunsModules) {
    this.#modules = modules;
  }

  /**
   * Called before records are read.
   * @param after below the first address that is asked for
   * @returns where to begin: everything between is dead
   */
  begin(partition: number, after: Uint8Array, aliveAt: HlcTimestamp): Begun {
    const { cache, clock } = this.#modules;
    const begun = {
      partition,
      aliveAt,
      ticket: cache.partitionTicket(partition),
      readAt: clock.now(),
    };
    const known = this.#runs.get(partition);
    const isPassed =
      known !== undefined &&
      known.ticket === begun.ticket &&
      known.aliveAt <= aliveAt &&
      begun.readAt - known.readAt <= RUN_MS_MAX &&
      compareBytes(known.after, after) <= 0 &&
      compareBytes(after, known.through) < 0;
    return { ...begun, after: isPassed ? known.through : after };
  }

  /** @param through everything up to this address was found dead */
  enter(begun: Begun, through: Uint8Array): void {
    const { partition, after, ticket } = begun;
    const known = this.#runs.get(partition);
    const goesOn =
      known !== undefined && known.ticket === ticket && compareBytes(known.through, after) === 0;
    if (!goesOn) return void this.#runs.set(partition, { ...begun, through });
    // Both together are as old as the first, and known to be dead as late as the later one of them.
    const aliveAt = known.aliveAt > begun.aliveAt ? known.aliveAt : begun.aliveAt;
    this.#runs.set(partition, { ...known, aliveAt, through });
  }
}
