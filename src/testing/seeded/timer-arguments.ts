// What the timers of Node.js accept. A run passes anything else to the real function, which rejects it with its own error.
import { TIMER_MS_MAX } from "../../client/timer.ts";

const UINT32_MAX = 2 ** 32 - 1;

/** As in Node.js, which drops the fraction, and throws for a bigint. */
export function delayOf(ms: unknown): number {
  const delayMs = (ms as number) * 1;
  return delayMs >= 1 && delayMs <= TIMER_MS_MAX ? Math.trunc(delayMs) : 1;
}

export function isSignalDelay(ms: unknown): boolean {
  return typeof ms === "number" && Number.isInteger(ms) && ms >= 0 && ms <= UINT32_MAX;
}

/** The arguments of a function of `node:timers/promises`. */
export function isValidWait(ms: unknown, options: unknown = {}): boolean {
  if (ms !== undefined && typeof ms !== "number") return false;
  if (!isObject(options) || Array.isArray(options)) return false;
  const { ref = true, signal } = options as { ref?: unknown; signal?: unknown };
  const isSignal = signal === undefined || (isObject(signal) && "aborted" in signal);
  return isSignal && typeof ref === "boolean";
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
