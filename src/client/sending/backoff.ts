/**
 * Exponential backoff with full jitter, so that clients do not retry in step. The upper limit starts at `first` and
 * doubles with each pause, up to `max`.
 * @param nth number of the pause, from 1
 */
export function backoffMs(
  nth: number,
  { first, max, random }: { first: number; max: number; random: () => number },
): number {
  return random() * Math.min(max, first * 2 ** (nth - 1));
}
