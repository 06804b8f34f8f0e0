import { assert } from "../../core/assert.ts";
import { compareBytes, concatBytes } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import { justBelow } from "../../core/listing/key-range.ts";
import { partitionOfRecordKey } from "../../core/record-key.ts";
import { isLive } from "../../core/version/view.ts";
import type { ScanRange } from "../../ports/storage.ts";
import { countLeading } from "../../core/binary-search.ts";
import type { WriteObserver, WrittenRecord } from "./store/record-cache.ts";

// Lets listings skip dead records: tombstones and expired values, which stay in storage until they are collected. For
// example, a client uses its keys as a queue, and has deleted jobs 1 to 9,000. Each listing of the next job would first
// read those 9,000 tombstones.
//
// A run is a range of keys that has only dead records. `DeadRuns` caches the runs, and drops those that a write makes
// wrong. `DeadScan` guides one listing past them, and finds new ones. `LiveFinder` uses both.

/** A write drops the run that contains its key, so it makes the next listing read at most this many records again. */
const RUN_RECORDS_MAX = 256;
/** Reading fewer records is cheaper than ending a scan before them and starting another after them. */
const RUN_RECORDS_MIN = 32;
/** With short keys, this covers about ten million dead records. */
const BYTES_MAX = 16 * 1024 * 1024;
/** The estimated memory of a run's objects, without the bytes of its bounds. */
const RUN_OVERHEAD_BYTES = 400;
/** A scan that overlaps more writes in its range adds no runs. */
const OVERLAPPING_WRITES_MAX = 1_024;

const ZERO = Uint8Array.of(0);

/** The storage keys from `low` up to, but not including, `high`. */
interface Interval {
  readonly low: Uint8Array;
  readonly high: Uint8Array;
}

/** A range of keys in which every stored record is dead. */
interface Run extends Interval {
  /** No record in it is live at this timestamp or a later one. */
  readonly deadSince: HlcTimestamp;
  /** May be 0: an empty run bridges the space between two others. */
  readonly records: number;
  /**
   * An edge begins where a listing starts, has at most one record, and is never merged. Suppose that a client uses its
   * keys as a stack, lists them in reverse, and has popped 9,000 down to 1. The edge covers 9,000 and all above, so
   * pushing 9,001 drops only the edge, and the long runs below it survive.
   */
  readonly isEdge: boolean;
  /** The number of the last scan that added or skipped it. */
  usedBy: number;
}

/**
 * Caches runs of dead records, which listings then skip in either direction.
 *
 * Invariant: no record within a run is live from the run's `deadSince` on. Otherwise a listing would omit a live key.
 * A dead record stays dead until it is written, so two rules suffice:
 * - Before the commit queue stores a batch, each key that gets a value in it drops the run that contains that key.
 * - A scan adds no run over a key that got a value during the scan, because it may have read the key before that.
 *
 * Skipped records are not checked for corruption; the scrub does that.
 */
export class DeadRuns implements WriteObserver {
  /** By partition: disjoint, in ascending order. */
  readonly #runs = new Map<number, Run[]>();
  readonly #scans = new Set<DeadScan>();
  /** The batch that is being written now. */
  #batch: readonly WrittenRecord[] = [];
  #scanCount = 0;
  #bytes = 0;

  /**
   * Call this before reading any record of the range, and {@link end} afterwards.
   *
   * @param aliveAt the timestamp at which the listing evaluates expiry
   */
  begin(partition: number, range: ScanRange, aliveAt: HlcTimestamp): DeadScan {
    const scan = new DeadScan(this, { partition, range, aliveAt, number: ++this.#scanCount });
    for (const written of this.#batch) scan.overlap(written);
    this.#scans.add(scan);
    return scan;
  }

  end(scan: DeadScan): void {
    scan.endRun();
    this.#scans.delete(scan);
  }

  /** Called before a batch reaches the storage. Applies the first rule, and notes the batch for the second. */
  beginWrite(batch: readonly WrittenRecord[]): void {
    this.#batch = batch;
    if (this.#bytes === 0 && this.#scans.size === 0) return;
    for (const written of batch) {
      for (const scan of this.#scans) scan.overlap(written);
      const runs = this.#runs.get(partitionOfRecordKey(written.key));
      if (runs === undefined) continue;
      const at = firstEndingAbove(runs, written.key);
      const run = runs[at];
      if (run !== undefined && contains(run, written.key) && hasValue(written))
        this.#replace(runs, { at, count: 1 });
    }
  }

  endWrite(): void {
    this.#batch = [];
  }

  /** Drops all runs, for when any record may have changed unobserved, as after a failed batch. */
  clear(): void {
    for (const scan of this.#scans) scan.invalidate();
    this.#runs.clear();
    this.#bytes = 0;
  }

  runsOf(partition: number): readonly Run[] {
    return this.#runs.get(partition) ?? [];
  }

  /**
   * Adds a run in place of those that it overlaps, unless one of them is already worth skipping. It is joined with the
   * runs that it touches, as far as their size allows.
   */
  add(partition: number, run: Run, aliveAt: HlcTimestamp): void {
    const runs = this.#runs.get(partition) ?? [];
    // The runs from `at` up to, but not including, `end` are replaced. At first, those are the overlapping ones.
    let at = firstEndingAbove(runs, run.low);
    let end = at;
    for (let old = runs[end]; old && compareBytes(old.low, run.high) < 0; old = runs[++end]) {
      // A concurrent scan has added it.
      if (isWorthSkipping(old, aliveAt)) return;
    }
    const [before, after] = [runs[at - 1], runs[end]];
    const touchesBefore = before !== undefined && compareBytes(before.high, run.low) === 0;
    const touchesAfter = after !== undefined && compareBytes(run.high, after.low) === 0;
    // A short run is useful only where skipping it starts no extra scan: at the start of a listing, or next to another.
    if (run.records < RUN_RECORDS_MIN && !run.isEdge && !touchesBefore && !touchesAfter) return;
    let merged = run;
    if (touchesBefore && canMerge(before, merged)) {
      merged = joined(before, merged);
      at -= 1;
    }
    if (touchesAfter && canMerge(merged, after)) {
      merged = joined(merged, after);
      end += 1;
    }
    this.#replace(runs, { at, count: end - at }, merged);
    this.#runs.set(partition, runs);
    if (this.#bytes > BYTES_MAX) this.#evict();
  }

  #replace(runs: Run[], { at, count }: { at: number; count: number }, ...added: Run[]): void {
    for (const run of runs.splice(at, count, ...added)) this.#bytes -= sizeOf(run);
    for (const run of added) this.#bytes += sizeOf(run);
  }

  /** Drops the half of the runs that was used least recently. */
  #evict(): void {
    const all = [...this.#runs.values()].flat().toSorted((a, b) => b.usedBy - a.usedBy);
    const kept = new Set(all.slice(0, all.length >> 1));
    for (const [partition, runs] of this.#runs) {
      this.#runs.set(
        partition,
        runs.filter((run) => kept.has(run)),
      );
    }
    this.#bytes = [...kept].reduce((sum, run) => sum + sizeOf(run), 0);
  }
}

interface ScanFacts {
  readonly partition: number;
  readonly range: ScanRange;
  readonly aliveAt: HlcTimestamp;
  readonly number: number;
}

/** The dead records that a scan has passed since its last live one. */
interface OpenRun {
  readonly from: Uint8Array;
  readonly isEdge: boolean;
  deadSince: HlcTimestamp;
  records: number;
}

/**
 * One listing's pass over a partition. It skips the cached runs, and adds new ones from the dead records it passes.
 * The caller reads the gaps between the runs: `nextGap`, then `passLive` or `passDead` for each record in order, then
 * `endGap`, and so on.
 *
 * A position lies between keys: position `p` separates the keys below `p` from all others.
 */
export class DeadScan {
  readonly #cache: DeadRuns;
  readonly #facts: ScanFacts;
  readonly #isReverse: boolean;
  readonly #range: Interval;
  /** The scan's position. It is out of date while `#lastKey` is set; `#here` updates it. */
  #position: Uint8Array;
  /** The last key reported, until it is folded into `#position`. */
  #lastKey: Uint8Array | undefined;
  /** Where the current gap meets the next run; undefined if it extends to the end of the range. */
  #gapEnd: Uint8Array | undefined;
  /** Nothing has been passed or skipped yet, so a run that opens now is an edge (`Run.isEdge`). */
  #isAtStart = true;
  #openRun: OpenRun | undefined;
  /** The keys in the range that got a value during the scan; undefined if any key may have. */
  #writtenKeys: Uint8Array[] | undefined = [];

  constructor(cache: DeadRuns, facts: ScanFacts) {
    const { after, before, reverse = false } = facts.range;
    this.#cache = cache;
    this.#facts = facts;
    this.#isReverse = reverse;
    this.#range = { low: successor(after), high: before };
    this.#position = this.#entranceOf(this.#range);
  }

  /** Skips the runs at the current position. @returns what to read next; undefined at the end of the range */
  nextGap(): ScanRange | undefined {
    const { partition, aliveAt, number } = this.#facts;
    const end = this.#exitOf(this.#range);
    // This may merge runs, so it comes before they are looked up.
    this.endRun();
    const runs = this.#cache.runsOf(partition);
    this.#gapEnd = undefined;
    const step = this.#isReverse ? -1 : 1;
    // `at` may start one past the last run. A reverse scan then steps back to the runs below its position.
    for (let at = firstEndingAbove(runs, this.#here()); at >= 0 && at <= runs.length; at += step) {
      const run = runs[at];
      if (run === undefined || this.#hasReached(this.#exitOf(run))) continue;
      if (!this.#comesBefore(this.#entranceOf(run), end)) break;
      // A usable run that contains the position is skipped, however short. Otherwise the gap ends at the next run that
      // is worth skipping, and includes any shorter ones before that.
      if (this.#hasReached(this.#entranceOf(run)) && run.deadSince <= aliveAt) {
        this.#position = this.#exitOf(run);
        this.#isAtStart = false;
        run.usedBy = number;
      } else if (isWorthSkipping(run, aliveAt)) {
        this.#gapEnd = this.#entranceOf(run);
        break;
      }
    }
    if (this.#hasReached(end)) return undefined;
    const { low, high } = this.#between(this.#position, this.#gapEnd ?? end);
    return { after: justBelow(low), before: high, reverse: this.#isReverse };
  }

  /** Call this when all records of the gap have been reported. */
  endGap(): void {
    const gapEnd = this.#gapEnd;
    // The empty space up to the next run becomes part of a run, so that the two touch. The space at the end of the
    // range is left out: a queue gets its new keys there, and each would drop the run.
    if (gapEnd === undefined) this.endRun();
    else this.#ensureOpenRun();
    this.#lastKey = undefined;
    this.#position = gapEnd ?? this.#exitOf(this.#range);
  }

  passLive(key: Uint8Array): void {
    this.endRun();
    this.#isAtStart = false;
    this.#lastKey = key;
  }

  /** @param deadSince when the value expired; for a tombstone, `NO_TIMESTAMP`, the lowest timestamp */
  passDead(key: Uint8Array, deadSince: HlcTimestamp): void {
    const open = this.#ensureOpenRun();
    if (deadSince > open.deadSince) open.deadSince = deadSince;
    open.records += 1;
    this.#lastKey = key;
    // An edge ends with its first record, so that the following ones form a run that a push does not drop.
    if (open.isEdge || open.records === RUN_RECORDS_MAX) this.endRun();
  }

  /** Offers the open run to the cache, unless it is empty or a concurrent write may have put a value into it. */
  endRun(): void {
    if (this.#openRun === undefined) return;
    const { from, deadSince, records, isEdge } = this.#openRun;
    const { partition, aliveAt, number: usedBy } = this.#facts;
    this.#openRun = undefined;
    const { low, high } = this.#between(from, this.#here());
    const order = compareBytes(low, high);
    assert(order <= 0, "a scan passes its records in order");
    const isOutdated = this.#writtenKeys?.some((key) => contains({ low, high }, key)) ?? true;
    if (isOutdated || order === 0) return;
    // Copied, because the keys may be views that would keep a large pooled buffer alive.
    const bounds = { low: Uint8Array.from(low), high: Uint8Array.from(high) };
    this.#cache.add(partition, { ...bounds, deadSince, records, isEdge, usedBy }, aliveAt);
  }

  /** Notes a write that is concurrent with this scan, so that no run is added over its key. */
  overlap(written: WrittenRecord): void {
    if (partitionOfRecordKey(written.key) !== this.#facts.partition) return;
    if (!contains(this.#range, written.key) || !hasValue(written)) return;
    if (this.#writtenKeys?.length === OVERLAPPING_WRITES_MAX) this.invalidate();
    this.#writtenKeys?.push(written.key);
  }

  /** From now on, this scan adds no runs. */
  invalidate(): void {
    this.#writtenKeys = undefined;
  }

  #ensureOpenRun(): OpenRun {
    const isEdge = this.#isAtStart;
    this.#isAtStart = false;
    return (this.#openRun ??= { from: this.#here(), isEdge, deadSince: NO_TIMESTAMP, records: 0 });
  }

  /** The position just past the last reported key. It is computed only on demand, because that can allocate. */
  #here(): Uint8Array {
    if (this.#lastKey !== undefined)
      this.#position = this.#isReverse ? this.#lastKey : successor(this.#lastKey);
    this.#lastKey = undefined;
    return this.#position;
  }

  /** The bound at which this scan enters the interval. */
  #entranceOf({ low, high }: Interval): Uint8Array {
    return this.#isReverse ? high : low;
  }

  /** The bound at which this scan leaves the interval. */
  #exitOf({ low, high }: Interval): Uint8Array {
    return this.#isReverse ? low : high;
  }

  #hasReached(position: Uint8Array): boolean {
    return !this.#comesBefore(this.#position, position);
  }

  /** In the direction of the scan. */
  #comesBefore(a: Uint8Array, b: Uint8Array): boolean {
    const order = compareBytes(a, b);
    return this.#isReverse ? order > 0 : order < 0;
  }

  #between(from: Uint8Array, to: Uint8Array): Interval {
    return this.#isReverse ? { low: to, high: from } : { low: from, high: to };
  }
}

/**
 * Whether the write leaves anything but a tombstone. Expired values count too, because a listing may be evaluated at an
 * earlier time; so liveness is checked at the lowest timestamp.
 */
function hasValue({ merged }: WrittenRecord): boolean {
  return merged !== undefined && isLive(merged, NO_TIMESTAMP);
}

function isWorthSkipping({ records, deadSince }: Run, aliveAt: HlcTimestamp): boolean {
  return records >= RUN_RECORDS_MIN && deadSince <= aliveAt;
}

function canMerge(a: Run, b: Run): boolean {
  return !a.isEdge && !b.isEdge && a.records + b.records <= RUN_RECORDS_MAX;
}

function joined(a: Run, b: Run): Run {
  return {
    low: a.low,
    high: b.high,
    deadSince: a.deadSince > b.deadSince ? a.deadSince : b.deadSince,
    records: a.records + b.records,
    isEdge: false,
    usedBy: Math.max(a.usedBy, b.usedBy),
  };
}

function contains({ low, high }: Interval, key: Uint8Array): boolean {
  return compareBytes(low, key) <= 0 && compareBytes(key, high) < 0;
}

/** Binary search for the first run that contains the key or lies above it. */
function firstEndingAbove(runs: readonly Run[], key: Uint8Array): number {
  return countLeading(runs, (run) => compareBytes(run.high, key) <= 0);
}

/** The lowest key above this one. */
function successor(key: Uint8Array): Uint8Array {
  return concatBytes([key, ZERO]);
}

function sizeOf({ low, high }: Run): number {
  return RUN_OVERHEAD_BYTES + low.length + high.length;
}
