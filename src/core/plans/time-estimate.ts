import { assert } from "../assert.ts";

/** Of the latest partitions that were copied. More would tell of a load or a network that was another one. */
export const COPIES_TIMED = 16;
/** Fewer say little about the next ones. */
const COPIES_LEAST = 4;

/**
 * How long the copies that are left will take if they come as quickly as the latest ones.
 *
 * @param copiedAt when the latest copies ended, the newest last, on the clock of `now`
 * @returns undefined if that is not known: too few were made, or none for longer than the latest ones took together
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
