import { assert } from "../assert.ts";

/** How many recent partition copies the estimate uses. Older ones may reflect a different load or network. */
export const COPIES_TIMED = 16;
/** Minimum samples for an estimate. */
const COPIES_LEAST = 4;

/**
 * Estimates the time for the remaining copies from the rate of the recent ones.
 *
 * @param copiedAt when the latest copies ended, the newest last, on the clock of `now`
 * @returns undefined if there are too few samples, or no copy has finished for longer than the samples span
 */
export function remainingMs(
  copiedAt: readonly number[],
  { left, now }: { readonly left: number; readonly now: number },
): number | undefined {
  if (left === 0) return 0;
  const [first] = copiedAt;
  const last = copiedAt.at(-1);
  if (first === undefined || last === undefined || copiedAt.length < COPIES_LEAST) return undefined;
  assert(first <= last && last <= now, "copies are in order, and none ends in the future");
  if (now - last > last - first) return undefined;
  return (left * (now - first)) / (copiedAt.length - 1);
}
