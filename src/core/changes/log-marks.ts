import { NO_TIMESTAMP } from "../hlc.ts";
import type { HlcTimestamp } from "../hlc.ts";

/** Up to this entry of a log, nothing that was written had a greater stamp. */
export type LogMark = readonly [number: number, stamp: HlcTimestamp];

/** Marks lie at least so many entries apart. */
const ENTRIES_APART = 256;
/** Above this, every other one of the older half is dropped. */
const MARKS_MAX = 256;

/** Tells how far back in a log one has to begin to hear of all that is stamped above a fence. */
export class LogMarks {
  #marks: LogMark[];
  #highest: HlcTimestamp;

  /** @param atLeast no entry without a mark has a greater stamp */
  constructor(marks: readonly LogMark[], atLeast: HlcTimestamp) {
    this.#marks = [...marks];
    this.#highest = Math.max(atLeast, marks.at(-1)?.[1] ?? NO_TIMESTAMP) as HlcTimestamp;
  }

  get all(): readonly LogMark[] {
    return this.#marks;
  }

  /** To be called for each entry, in order. */
  add(number: number, stamp: HlcTimestamp): void {
    const last = this.#marks.at(-1);
    // The mark before the greater stamp is the one that counts.
    if (stamp > this.#highest && number - 1 >= (last?.[0] ?? 0) + ENTRIES_APART) {
      this.#marks.push([number - 1, this.#highest]);
      if (this.#marks.length > MARKS_MAX) this.#thin();
    }
    if (stamp > this.#highest) this.#highest = stamp;
  }

  /** The last known entry up to which nothing has a stamp above the fence; undefined: none is known. */
  before(fence: HlcTimestamp): number | undefined {
    return this.#marks.findLast(([, stamp]) => stamp <= fence)?.[0];
  }

  /** No entry up to this one has a greater stamp. */
  highestUpTo(number: number): HlcTimestamp {
    return this.#marks.find(([at]) => at >= number)?.[1] ?? this.#highest;
  }

  #thin(): void {
    const half = this.#marks.length >> 1;
    this.#marks = this.#marks.filter((_, at) => at >= half || at % 2 === 0);
  }
}
