import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { hasCode, KvError } from "../../core/errors.ts";

/** Whether the same request may succeed later. */
export function isTemporary(error: unknown): error is KvError {
  if (!(error instanceof KvError)) return false;
  return isFailover(error) || (error.retry !== "no" && error.code !== "certificate-untrusted");
}

/** Whether a mirror has closed the bucket at this site. For a lease that is an outage, which a failover ends. */
export function isFailover(error: unknown): boolean {
  return hasCode(error, "bucket-read-only", "bucket-not-ready");
}

/** The pause between the requests to a closed bucket. */
export const FAILOVER_PAUSE_MS = 250;

/** Adds the command that fixes the bucket, if the bucket is the cause. */
export function withBucketAdvice(error: unknown, bucket: string = DEFAULT_BUCKET): unknown {
  if (!hasCode(error, "bucket-not-found", "conditional-needs-strong-bucket", "changes-off")) {
    return hasCode(error, "bucket-mode-unfit") ? notStrong(bucket, error) : error;
  }
  if (error.code === "conditional-needs-strong-bucket") return notStrong(bucket, error);
  const advice =
    error.code === "changes-off"
      ? `enable it with: kv bucket set ${bucket} --changes on`
      : `create it with: ${createCommand(bucket)}`;
  return new KvError(error.code, `${error.message}; ${advice}`, error.data, { cause: error });
}

export function notStrong(bucket: string, cause?: KvError): KvError {
  const command = createCommand(bucket === "locks" ? "leases" : "locks");
  const detail = `leases need mode strong, which bucket '${bucket}' does not have; use another bucket, or create one with: ${command}`;
  return new KvError("bucket-mode-unfit", detail, {}, { cause });
}

function createCommand(bucket: string): string {
  return `kv bucket create ${bucket} --mode strong --changes on`;
}
