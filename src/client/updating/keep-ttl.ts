import type { PutOptions } from "../calls/call-options.ts";
import { contentsOf, interpretReading, type ReadResult } from "../responses/reading.ts";
import type { HttpResponse } from "../responses/response.ts";

type Ttl = Pick<PutOptions, "keepTtl" | "ttlSeconds">;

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
 * Whether a write that modifies what it has read keeps that value's expiry. It does, unless its caller chooses another,
 * or the value is a lease: a job's result that replaces the claim on it must not vanish when the claim would have.
 */
export function keepsTtl({ keepTtl, ttlSeconds }: Ttl, read: object): boolean {
  return keepTtl ?? (ttlSeconds === undefined && !("lease" in read && read.lease === true));
}

/**
 * The options that give an update's value the expiry of what it has read. In a `strong` bucket the node keeps it. For
 * siblings, the client sends the remaining time.
 */
export function keptTtlOf(reading: ReadResult): Ttl {
  if (reading.kind === "absent") return {};
  if (reading.context !== undefined) return { ttlSeconds: remainingTtlOf(reading) };
  return { keepTtl: true, ttlSeconds: undefined };
}

/** Of siblings, the one that expires last counts. A value that has expired since the read gets the shortest TTL. */
function remainingTtlOf(reading: ReadResult): Ttl["ttlSeconds"] {
  const ends = contentsOf(reading).map(({ expiresAt }) => Date.parse(expiresAt ?? ""));
  const remainingMs = Math.max(...ends) - Date.now() - (clockOffsetsMs.get(reading) ?? 0);
  return Number.isNaN(remainingMs) ? null : Math.max(1, remainingMs) / 1_000;
}
