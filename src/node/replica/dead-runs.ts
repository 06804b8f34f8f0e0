import { compareBytes } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ReadTicket, RecordCache } from "../store/record-cache.ts";

/** Entries expire after this time, because disk corruption is detected only when records are read again. */
const RUN_MS_MAX = 60_000;

/** A range that is being read. */
interface Begun {
  readonly partition: number;
  /** Its exclusive lower bound. */
  readonly after: Uint8Array;
  readonly aliveAt: HlcTimestamp;
  readonly ticket: ReadTicket;
  readonly readAt: Instant;
}

interface DeadRun extends Begun {
  /** No key up to and including this one is live. */
  readonly through: Uint8Array;
}

interface DeadRunsModules {
  /** Its tickets show whether a partition may have been written since it was read. */
  readonly cache: Pick<RecordCache, "partitionTicket">;
  readonly clock: Clock;
}

/**
 * Caches, for each partition, one range of keys that were all recently found dead (deleted or expired). Later pages and
 * other listings skip that range without reading it. A record that is dead at one time stays dead until the next write.
 */
export class DeadRuns {
  readonly #modules: DeadRunsModules;
  readonly #runs = new Map<number, DeadRun>();

  constructor(modules: DeadRunsModules) {
    this.#modules = modules;
  }

  /**
   * Call this before reading records.
   * @param after the exclusive lower bound of the requested range
   * @returns where to start reading; all keys skipped are dead
   */
  begin(partition: number, after: Uint8Array, aliveAt: HlcTimestamp): Begun {
    const { cache, clock } = this.#modules;
    const ticket = cache.partitionTicket(partition);
    const readAt = clock.now();
    const known = this.#runs.get(partition);
    const isPassed =
      known !== undefined &&
      known.ticket === ticket &&
      known.aliveAt <= aliveAt &&
      readAt - known.readAt <= RUN_MS_MAX &&
      compareBytes(known.after, after) <= 0 &&
      compareBytes(after, known.through) < 0;
    return { partition, aliveAt, ticket, readAt, after: isPassed ? known.through : after };
  }

  /** @param through all keys up to and including this one were found dead */
  enter(begun: Begun, through: Uint8Array): void {
    const { partition, after, ticket } = begun;
    const known = this.#runs.get(partition);
    const goesOn =
      known !== undefined && known.ticket === ticket && compareBytes(known.through, after) === 0;
    if (!goesOn) return void this.#runs.set(partition, { ...begun, through });
    // The merged range keeps the read time of the first, and is known to be dead from the later `aliveAt` of the two.
    const aliveAt = known.aliveAt > begun.aliveAt ? known.aliveAt : begun.aliveAt;
    this.#runs.set(partition, { ...known, aliveAt, through });
  }
}
