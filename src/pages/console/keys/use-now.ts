import { useEffect, useState } from "preact/hooks";

const TICK_MS = 5_000;

/**
 * Returns the current time and re-renders periodically, for relative times such as "3 minutes ago".
 *
 * @param deadline an ISO 8601 time at which the component also renders, without waiting for the next tick
 */
export function useNow(deadline?: string): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), TICK_MS);
    return () => clearInterval(timer);
  }, []);
  useEffect(() => {
    if (deadline === undefined || Date.parse(deadline) <= now) return undefined;
    const leftMs = Date.parse(deadline) - Date.now();
    const timer = setTimeout(() => setNow(Date.now()), Math.min(TICK_MS, leftMs + 1));
    return () => clearTimeout(timer);
  }, [deadline, now]);
  // Do not return the last tick: a value written since then would appear to be in the future.
  return Math.max(now, Date.now());
}
