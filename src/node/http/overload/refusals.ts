import type { BucketName } from "../../../core/ids.ts";
import type { RouteModules } from "../routes/route.ts";

/** Counts an operation that never reached the coordinator as failed, so that the error budget includes it. */
export function countRefused(
  op: "read" | "write" | "delete" | "list" | "transaction",
  bucket: BucketName | undefined,
  { telemetry, view }: Pick<RouteModules, "telemetry" | "view">,
): void {
  const mode = (bucket && view.bucket(bucket)?.mode) ?? "unknown";
  telemetry.metrics.requests.with(op, mode, "overloaded").add();
}
