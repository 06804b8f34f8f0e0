import { MovingRate } from "../../../core/limits/moving-rate.ts";
import { LIST_ENTRIES_MAX } from "../../../core/listing/merge-pages.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer } from "../../background/pacer.ts";
import type { Worker } from "../../background/worker.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import { baseKeysPerSecond } from "../repair/anti-entropy-options.ts";
import type { TombstoneGcOptions } from "./tombstone-gc.ts";

/** A pass reads this many records for each one that dies meanwhile. */
const READS_PER_DEATH = 8;
/** With fewer, each pass finds more records than the one before, without end. */
const READS_PER_DEATH_MIN = 2;
/** Processing a page blocks the event loop, so pages grow only if small ones cannot reach the required rate. */
const PAGE_RECORDS = { min: 250, max: LIST_ENTRIES_MAX };
/** The achieved rate is averaged over this share of `forgetAfterMs`. */
const ACHIEVED_WINDOW_SHARE = 1 / 12;

interface CollectionPaceModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly commits: Pick<CommitQueue, "addedShortLived">;
  /** An operator waits for the pass, so no rate limit applies. */
  readonly isRequested: () => boolean;
}

interface Page {
  readonly records: number;
  /** How many of them were garbage-collected. */
  readonly collected?: number;
  /** How many members share the pass over such records, so that this one reads only a part of what it stores. */
  readonly sharedBy?: number;
  /** The time that counts as load. Default: all since the last pause. */
  readonly tookMs?: number;
}

/**
 * Paces the two passes over all records that tombstone GC needs: the scrub and the sweep.
 *
 * A dead record waits for about two passes. If d records die per second and a pass reads r, those that wait are 2d / r
 * of the database, so at any fixed r a high enough d makes it grow for ever. A pass therefore reads `READS_PER_DEATH`
 * times as fast as records die, and they stay a quarter of it. A static database is read at the base rate.
 *
 * An expiry writes nothing, so deaths are counted in advance, when a record gets a TTL or becomes a tombstone. That
 * rate is averaged over `forgetAfterMs`, and forgets a burst before all of it is collectable. So each collected record
 * also exempts the next `READS_PER_DEATH` reads from the base rate.
 *
 * The pace decides only when records are collected, never which.
 */
export class CollectionPace {
  readonly #worker: Worker;
  readonly #options: TombstoneGcOptions;
  readonly #modules: CollectionPaceModules;
  readonly #pacer: Pacer;
  readonly #deaths: MovingRate;
  readonly #achieved: MovingRate;
  /** The stored records that all pages so far stand for, including the shares of other members. */
  #covered = 0;
  #requiredPerSecond = 0;
  #exemptReads = 0;
  #pageRecords = PAGE_RECORDS.min;
  #passBegunAt: Instant = 0;
  /** The latest rate of a pass that took longer than `forgetAfterMs`. A faster pass clears it. */
  #longPassPerSecond: number | undefined;

  constructor(worker: Worker, options: TombstoneGcOptions, modules: CollectionPaceModules) {
    this.#worker = worker;
    this.#options = options;
    this.#modules = modules;
    const { clientLoad, isRequested } = modules;
    this.#pacer = new Pacer(worker, {
      clientLoad,
      isUrgent: () => isRequested() || (this.#exemptReads > 0 && !clientLoad.checkBusy()),
      perSecond: () => (isRequested() ? Infinity : this.#perSecondMax),
      perSecondMin: () => this.#requiredPerSecond,
    });
    const now = worker.clock.now();
    this.#deaths = new MovingRate({ now, windowMs: options.forgetAfterMs });
    const windowMs = ACHIEVED_WINDOW_SHARE * options.forgetAfterMs;
    this.#achieved = new MovingRate({ now, windowMs });
  }

  /** How many records the next page should have. */
  get pageRecords(): number {
    return this.#pageRecords;
  }

  /** Whether passes are too slow to keep the database from growing. A short pass leaves few records waiting. */
  get isBehind(): boolean {
    return (this.#longPassPerSecond ?? Infinity) < READS_PER_DEATH_MIN * this.deathsPerSecond;
  }

  get deathsPerSecond(): number {
    // Collection is off, so no pace would remove anything.
    if (this.#options.forgetAfterMs === 0) return 0;
    return this.#deaths.sample(this.#worker.clock.now(), this.#modules.commits.addedShortLived);
  }

  beginPass(): void {
    this.#passBegunAt = this.#worker.clock.now();
    this.#exemptReads = 0;
  }

  endPass(): void {
    if (!this.#isLongPass) this.#longPassPerSecond = undefined;
  }

  /** Call this after each page, to pause. */
  async pace({ records, collected = 0, sharedBy = 1, tookMs }: Page): Promise<void> {
    const { clock, resumedAt } = this.#worker;
    const now = clock.now();
    this.#exemptReads = Math.max(0, this.#exemptReads + READS_PER_DEATH * collected - records);
    this.#requiredPerSecond = Math.min(
      (READS_PER_DEATH * this.deathsPerSecond) / sharedBy,
      this.#options.antiEntropyKeysPerSecond ?? Infinity,
    );
    const dueRecords = Math.ceil((this.#requiredPerSecond * (now - resumedAt)) / 1_000);
    this.#pageRecords = Math.min(Math.max(dueRecords, PAGE_RECORDS.min), PAGE_RECORDS.max);
    await this.#pacer.pace(records, tookMs);
    this.#covered += records * sharedBy;
    const achieved = this.#achieved.sample(clock.now(), this.#covered);
    if (this.#isLongPass) this.#longPassPerSecond = achieved;
  }

  get #isLongPass(): boolean {
    return this.#worker.clock.now() - this.#passBegunAt > this.#options.forgetAfterMs;
  }

  get #perSecondMax(): number {
    const limit = this.#options.antiEntropyKeysPerSecond;
    // At 0 the scrub is off, but the records of removed buckets are still swept.
    if (limit !== undefined) return Math.max(1, limit);
    if (this.#exemptReads > 0) return Infinity;
    return Math.max(baseKeysPerSecond(this.#options), this.#requiredPerSecond);
  }
}
