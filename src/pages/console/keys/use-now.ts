import { useEffect, useState } from "preact/hooks";
import { nodeNowMs } from "../node/clock.ts";

const TICK_MS = 5_000;

/**
 * Returns the node's current time and re-renders periodically, for relative times such as "3 minutes ago".
 *
 * @param deadline an ISO 8601 time at which the component also renders, without waiting for the next tick
 */
export function useNow(deadline?: string): number {
  const [ticks, setTicks] = useState(0);
  const nowMs = nodeNowMs();
  useEffect(() => {
    const dueMs = deadline === undefined ? 0 : Date.parse(deadline);
    const delayMs = dueMs > nowMs ? Math.min(TICK_MS, dueMs - nodeNowMs() + 1) : TICK_MS;
    const timer = setTimeout(() => setTicks(ticks + 1), delayMs);
    return () => clearTimeout(timer);
  }, [deadline, ticks]);
  return nowMs;
}
