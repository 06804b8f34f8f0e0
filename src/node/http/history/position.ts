import { KvError, hasCode } from "../../../core/errors.ts";
import { timestampOfMoment, type Moment } from "../../../core/key-history/moment.ts";
import { isTimestamp, msOfTimestamp, type HlcTimestamp } from "../../../core/hlc.ts";
import type { SnapshotResult } from "../../../ports/history.ts";
import { isoTime } from "../response/iso-time.ts";

// Where a request reads in the history: its moment as a timestamp, and the page.

/** Another node's clock, from which a client may have its time, can be this far ahead. */
const CLOCK_MARGIN_MS = 1_000;

export interface Position {
  readonly timestamp: HlcTimestamp;
  /** The coordinator's cursor. */
  readonly cursor: string | undefined;
}

/**
 * "10m ago" is later at each page, so a cursor starts with the timestamp of the first page.
 *
 * @throws KvError `parameter-invalid` for a time in the future, whose state is not known yet; `cursor-invalid`
 */
export function positionOf(moment: Moment, cursor: string | undefined, nowMs: number): Position {
  if (moment.kind === "time" && moment.ms > nowMs + CLOCK_MARGIN_MS) {
    throw new KvError(
      "parameter-invalid",
      `${isoTime(moment.ms)} is in the future: the node's time is ${isoTime(nowMs)}. Check the time zone and your clock, or give an age such as '10m ago'`,
    );
  }
  const timestamp = timestampOfMoment(moment, nowMs);
  if (cursor === undefined) return { timestamp, cursor };
  const [, digits = "", rest] = /^([0-9a-z]{1,11})_(.+)$/.exec(cursor) ?? [];
  const pinned = Number.parseInt(digits, 36);
  if (isTimestamp(pinned) && (moment.kind === "ago" || pinned === timestamp))
    return { timestamp: pinned, cursor: rest };
  throw new KvError("cursor-invalid", "the cursor is not from a page at this moment");
}

export function cursorText({ timestamp, cursor }: Position): string | null {
  return cursor === undefined ? null : `${timestamp.toString(36)}_${cursor}`;
}

/**
 * Reads at one key's version. That may have been written long before the history begins, and is still kept because it was
 * replaced later. The key was then the same at the earliest moment, which is read instead.
 *
 * @param snapshot reads the key at a moment
 */
export async function readAtVersion<T>(
  timestamp: HlcTimestamp,
  read: (at: HlcTimestamp) => Promise<T>,
  snapshot: (at: HlcTimestamp) => Promise<SnapshotResult>,
): Promise<T> {
  try {
    return await read(timestamp);
  } catch (error) {
    const earliestMs = earliestIn(error);
    if (earliestMs === undefined || earliestMs < msOfTimestamp(timestamp)) throw error;
    // Once the history is as old as its span, the earliest moment moves on while this runs.
    for (const ms of [earliestMs, earliestMs + CLOCK_MARGIN_MS]) {
      const at = timestampOfMoment({ kind: "time", ms }, ms);
      const page = await snapshot(at).catch((again: unknown) => {
        if (earliestIn(again) === undefined) throw again;
      });
      const [found] = page?.keys ?? [];
      if (found?.version?.timestamp === timestamp) return read(at);
    }
    throw error;
  }
}

function earliestIn(error: unknown): number | undefined {
  return hasCode(error, "history-not-covered") ? Date.parse(error.data.earliest ?? "") : undefined;
}
