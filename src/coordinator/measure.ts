import type { Mode } from "../core/buckets/bucket.ts";
import type { ReadResult, WriteRequest } from "../ports/operations.ts";
import type { Metrics } from "../ports/telemetry.ts";

// The metrics that single requests and the grouped keys of a batch record alike.

/** Records value sizes. In `siblings` mode without siblings, `version` is deleted or expired, so no value was read. */
export function measureRead(
  mode: Mode,
  { version, siblings }: ReadResult,
  { valueSize }: Metrics,
): void {
  for (const one of mode === "siblings" ? siblings : [version]) {
    if (one?.content !== undefined) valueSize.with("read").observe(one.content.value.length);
  }
}

export function measureWrite(
  attempt: number,
  content: WriteRequest["content"],
  metrics: Metrics,
): void {
  if (attempt > 1) metrics.retriedWrites.with().add();
  if (content !== undefined) metrics.valueSize.with("write").observe(content.value.length);
}
