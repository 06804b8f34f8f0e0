import { hasCode } from "../../core/errors.ts";
import type { PutOptions } from "../calls/call-options.ts";
import { contentsOf, interpretReading, type ReadResult } from "../responses/reading.ts";
import type { HttpResponse } from "../responses/response.ts";
import type { WriteResult } from "../responses/results.ts";

/** The `Date` header has whole seconds and takes time to arrive, so a smaller offset proves nothing. */
const CLOCK_OFFSET_MS_MIN = 2_000;

/** How far the node's clock was ahead of this machine's at a read, as in a test cluster whose time was advanced. */
const clockOffsetsMs = new WeakMap<ReadResult, number>();

/** {@link interpretReading} for the read of an update, which also notes the node's clock. */
export function interpretTimedReading(response: HttpResponse): ReturnType<typeof interpretReading> {
  const result = interpretReading(response);
  const offsetMs = Date.parse(response.headers.get("date") ?? "") + 500 - Date.now();
  if ("value" in result && Math.abs(offsetMs) >= CLOCK_OFFSET_MS_MIN)
    clockOffsetsMs.set(result.value, offsetMs);
  return result;
}

/**
 * Writes an update's value with the expiry of what it has read. In a `strong` bucket the node keeps it. For siblings,
 * and before the upgrade to 0.9.0 is finalised, the client sends the remaining time.
 */
export async function putKeepingTtl(
  reading: ReadResult,
  put: (options: PutOptions) => Promise<WriteResult>,
): Promise<WriteResult> {
  if (reading.kind === "absent") return put({});
  if (reading.context !== undefined) return put({ ttlSeconds: remainingTtlOf(reading) });
  try {
    return await put({ keepTtl: true, ttlSeconds: undefined });
  } catch (error) {
    if (
      !hasCode(error, "parameter-invalid", "upgrade-incomplete") ||
      !error.message.includes("keepTtl")
    )
      throw error;
    // An attempt without a response may have reached a node that knows of the finalisation. Under a new write id, its
    // version would look like a conflict, and the update would be applied twice.
    const retry = error.outcome === "unknown" && { writeId: error.data.writeId, isRetry: true };
    return put({ ttlSeconds: remainingTtlOf(reading), ...retry });
  }
}

/** Of siblings, the one that expires last counts. A value that has expired since the read gets the shortest TTL. */
function remainingTtlOf(reading: ReadResult): number | undefined {
  const ends = contentsOf(reading).map(({ expiresAt }) => Date.parse(expiresAt ?? ""));
  const remainingMs = Math.max(...ends) - Date.now() - (clockOffsetsMs.get(reading) ?? 0);
  return Number.isNaN(remainingMs) ? undefined : Math.max(1, remainingMs) / 1_000;
}
