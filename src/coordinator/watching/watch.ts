import { KvError } from "../../core/errors.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import { Deadline } from "../rounds/deadline.ts";
import type { Watches } from "./watches.ts";

/** Polling interval. A node is not notified of a change if it is not a replica of the key, or missed the write. */
const READ_EVERY_MS = 1_000;
/**
 * Initial delay before re-reading after a change that the read did not show yet; it doubles each time. In a `strong`
 * bucket, a majority has to accept the change first.
 */
const READ_AGAIN_MS = 10;
/** Time reserved for the last read. */
const LAST_READ_MS = 250;

export interface WatchPlan<T> {
  readonly key: RecordKey;
  readonly timeoutMs: number;
  readonly read: () => Promise<T>;
  readonly isNews: (found: T) => boolean;
}

interface WatchModules {
  readonly clock: Clock;
  readonly watches: Watches;
}

/**
 * Re-reads the key whenever it may have changed, until `hasChanged` accepts the result or no time is left for another read.
 *
 * @returns the last result
 * @throws as a read does
 */
export async function watch<T>(
  { key, timeoutMs, read, isNews: hasChanged }: WatchPlan<T>,
  { clock, watches }: WatchModules,
): Promise<T> {
  const notifications = watches.begin(key);
  const deadline = new Deadline(clock, timeoutMs);
  let pauseMs = READ_EVERY_MS;
  let before: { readonly found: T } | undefined;
  try {
    for (;;) {
      // Reset before the read, because it may miss changes made while it runs.
      notifications.reset();
      const found = await deadline.race(read(), "read");
      if (found === "deadline") {
        // An earlier read found no change, which is a valid result.
        if (before !== undefined) return before.found;
        throw new KvError("read-timeout", "the read did not finish before the deadline");
      }
      before = { found };
      const leftMs = deadline.at - clock.now() - LAST_READ_MS;
      if (hasChanged(found) || leftMs <= 0 || watches.isEnded) return found;
      const isChanged = await notifications.wait(clock, Math.min(leftMs, pauseMs));
      pauseMs = isChanged ? READ_AGAIN_MS : Math.min(2 * pauseMs, READ_EVERY_MS);
    }
  } finally {
    deadline.cancel();
    notifications.end();
  }
}
