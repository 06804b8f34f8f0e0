import type { Absent } from "../../../../client/responses/reading.ts";

const SECONDS: readonly (readonly [unit: string, seconds: number])[] = [
  ["day", 86_400],
  ["hour", 3_600],
  ["minute", 60],
  ["second", 1],
];

/**
 * Formats a duration, such as `3 minutes`, in the largest unit that fits at least twice, which limits the rounding
 * error.
 */
export function spanText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  const [unit, length] = SECONDS.find(([, least]) => seconds >= 2 * least) ?? ["second", 1];
  const count = Math.floor(seconds / length);
  return `${count.toLocaleString("en")} ${unit}${count === 1 ? "" : "s"}`;
}

/** `3 minutes ago` or `in 3 minutes`. */
export function whenText(iso: string, nowMs: number): string {
  const ms = Date.parse(iso) - nowMs;
  if (Math.abs(ms) < 1_000) return "just now";
  return ms < 0 ? `${spanText(-ms)} ago` : `in ${spanText(ms)}`;
}

/** Why a key has no value. Nodes report an expiry only in the detail of their response. */
export function absenceText({ deleted, detail }: Pick<Absent, "deleted" | "detail">): string {
  if (deleted) return "It was deleted, or has expired.";
  return detail.includes("expired")
    ? "Its value has expired."
    : "It was never written, or its value was deleted or has expired.";
}
