import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import { listedWrites } from "./recent-writes.ts";
import type { KvRecord } from "./record.ts";
import { evictedUpToOf, incrementTimestampsOf } from "./strong/increment-window.ts";
import type { Version } from "./version.ts";

/**
 * An upper bound on the timestamps of the key's writes other than this version's. A record lists its newest writes, so
 * the bound is usually exact. If it does not list the version, it cannot rule out a write just before it.
 */
export function newestOtherWrite(
  record: KvRecord | undefined,
  { timestamp }: Version,
): HlcTimestamp {
  if (record === undefined) return timestamp;
  const window = record.mode === "strong" ? record.window : undefined;
  const listed = [...listedWrites(record.recent).values(), ...incrementTimestampsOf(window)];
  const at = listed.indexOf(timestamp);
  const others = at < 0 ? [...listed, timestamp] : listed.toSpliced(at, 1);
  return Math.max(NO_TIMESTAMP, evictedUpToOf(window), ...others) as HlcTimestamp;
}
