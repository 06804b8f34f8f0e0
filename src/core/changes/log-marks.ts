import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";

/** No log entry up to `number` has a timestamp above `timestamp`. */
export type LogMark = readonly [number: number, timestamp: HlcTimestamp];

/** Minimum number of log entries between marks. */
const ENTRIES_PER_MARK = 256;
/** Above this count, every second mark in the older half is dropped. */
const MARKS_MAX = 256;

/**
 * A sparse index from timestamps to positions in a member's change log. A subscriber that has no position in this log
 * knows only that it has everything up to some timestamp. Entries are in order of arrival, not of timestamp, so each
 * mark stores the highest timestamp so far. With the marks [300, t=50] and [600, t=90], a subscriber that has
 * everything up to 70 starts after entry 300.
 */
export class LogMarks {
  #marks: LogMark[];
  #highest: HlcTimestamp;

  /** @param atLeast an upper bound on the timestamps of entries after the last mark */
  constructor(marks: readonly LogMark[], atLeast: HlcTimestamp) {
    this.#marks = [...marks];
    this.#highest = Math.max(atLeast, marks.at(-1)?.[1] ?? NO_TIMESTAMP) as HlcTimestamp;
  }

  get all(): readonly LogMark[] {
    return this.#marks;
  }

  /** To be called for each entry, in order. */
  add(number: number, timestamp: HlcTimestamp): void {
    if (timestamp <= this.#highest) return;
    // Place the mark just before the entry that raises the highest timestamp.
    const previous = number - 1;
    const lastMarked = this.#marks.at(-1)?.[0] ?? 0;
    if (previous >= lastMarked + ENTRIES_PER_MARK) {
      this.#marks.push([previous, this.#highest]);
      if (this.#marks.length > MARKS_MAX) this.#thin();
    }
    this.#highest = timestamp;
  }

  /** The last marked entry up to which no timestamp is above `deliveredUpTo`; undefined if there is none. */
  lastPositionUpTo(deliveredUpTo: HlcTimestamp): number | undefined {
    return this.#marks.findLast(([, timestamp]) => timestamp <= deliveredUpTo)?.[0];
  }

  /** An upper bound on the timestamps of the entries up to this one. */
  highestUpTo(number: number): HlcTimestamp {
    return this.#marks.find(([at]) => at >= number)?.[1] ?? this.#highest;
  }

  #thin(): void {
    const half = this.#marks.length >> 1;
    this.#marks = this.#marks.filter((_, at) => at >= half || at % 2 === 0);
  }
}
