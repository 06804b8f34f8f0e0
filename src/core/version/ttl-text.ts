import { TTL_SECONDS_MAX } from "./version.ts";

/** What {@link ttlSecondsOf} accepts, for error messages. */
export const TTL_FORM = `a number of seconds from 0.001 to ${TTL_SECONDS_MAX}`;

/**
 * Parses a TTL in decimal seconds. A fraction of a millisecond is rounded up, so that a value never expires early.
 * @returns undefined if the text is not a valid TTL
 */
export function ttlSecondsOf(text: string): number | undefined {
  const [, whole, fraction = ""] = /^(0|[1-9]\d{0,9})(?:\.(\d{1,20}))?$/.exec(text) ?? [];
  if (whole === undefined) return undefined;
  // From the digits, because 2.007 * 1000 is above 2007 in floating point.
  const ms = Number(whole + fraction.slice(0, 3).padEnd(3, "0"));
  const seconds = (/[1-9]/.test(fraction.slice(3)) ? ms + 1 : ms) / 1_000;
  return ms >= 1 && seconds <= TTL_SECONDS_MAX ? seconds : undefined;
}
