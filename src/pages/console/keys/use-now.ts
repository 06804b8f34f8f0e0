import { useEffect, useState } from "preact/hooks";

const TICK_MS = 5_000;

/**
 * The time, for what says how long ago something was.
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
  // A value that was read since the last tick was not written in the future.
  return Math.max(now, Date.now());
}
