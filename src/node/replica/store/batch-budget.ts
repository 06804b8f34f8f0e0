import type { Failure } from "../../../core/response.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { respondTo, type QueuedWrite } from "./commit-requests.ts";
import { storedBytesOf, type KeyCommit, type Mergeable } from "./key-commit.ts";

/** Records up to this size, which includes tombstones, are not charged. The check when they were queued suffices. */
const SMALL_BYTES_MAX = 1024;
const NO_SPACE: Failure = { kind: "refused", reason: "no-space" };

/**
 * Limits the disk space that one batch of the `CommitQueue` may take for large records.
 *
 * No batch may take the space that a compaction needs, or nothing could ever be freed again. The check when a write is
 * queued cannot ensure that: it ignores the writes queued before it, and a Paxos promise carries no record but rewrites
 * the stored register with its value. So each write is charged here, once the size of the stored record is known. Call
 * `charge` before the merge, because the merge already enters the write in the write history and the lease timers.
 */
export class BatchBudget {
  spentBytes = 0;
  readonly #bytesMax: number;
  readonly #telemetry: Telemetry;

  constructor(bytesMax: number, telemetry: Telemetry) {
    this.#bytesMax = bytesMax;
    this.#telemetry = telemetry;
  }

  /**
   * Charges a key for its largest write. If that does not fit, its large writes are refused, and are removed from
   * the commit's `writers`.
   * @returns whether any write is left
   */
  charge({ writers }: KeyCommit, stored: Mergeable): boolean {
    let bytes = 0;
    for (const writer of writers) bytes = Math.max(bytes, bytesWrittenBy(writer, stored));
    if (bytes <= SMALL_BYTES_MAX) return true;
    if (this.spentBytes + bytes <= this.#bytesMax) {
      this.spentBytes += bytes;
      return true;
    }
    for (const writer of writers.splice(0)) {
      if (bytesWrittenBy(writer, stored) <= SMALL_BYTES_MAX) writers.push(writer);
      else {
        this.#telemetry.metrics.refused.with("diskFreeBytesMin").add();
        respondTo(writer, NO_SPACE);
      }
    }
    return writers.length > 0;
  }
}

/**
 * Maintenance without a record is free, because it is what removes records. Any other write without one is a Paxos
 * promise, which rewrites the stored record.
 */
function bytesWrittenBy({ isMaintenance, record }: QueuedWrite, stored: Mergeable): number {
  if (record !== undefined) return record.bytes.length;
  return isMaintenance === true ? 0 : (storedBytesOf(stored) ?? 0);
}
