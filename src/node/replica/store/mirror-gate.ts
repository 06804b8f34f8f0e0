import { assert } from "../../../core/assert.ts";
import type { BucketName } from "../../../core/ids.ts";
import { isWritable, type Mirror, type MirrorConfig } from "../../../core/mirror/mirror.ts";
import { bucketOfRecordKey } from "../../../core/record-key.ts";
import { sleep, type Clock } from "../../../ports/clock.ts";
import { respondTo, type QueuedWrite } from "./commit-requests.ts";

/** Far longer than a write normally takes. A planned failover pauses writes for up to this much longer. */
const GRACE_MS = 500;

/**
 * Refuses the writes that the mirrors of their buckets do not allow. Client writes need a writable site. Repairs, copies
 * and mirrored writes are refused only while the site deletes its old copy of the bucket (`clearing`), because they
 * would bring that back.
 *
 * When a source begins `demoting`, its coordinators reject new writes at once, but its replicas have a grace period for
 * those in flight. Otherwise only some replicas would store them, and their outcome would be unknown.
 *
 * Invariant: a member confirms no barrier during the grace period (`graceEnded`). The target's last read follows that
 * barrier, so a write that was accepted after it could be acknowledged and yet be missing at the new source.
 */
export class MirrorGate {
  readonly #clock: Clock;
  readonly #graces = new Map<BucketName, Promise<void>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call it synchronously with each change of a mirror's phase, so that no barrier is confirmed in between. */
  onPhaseChange(bucket: BucketName, before: Mirror, after: Mirror): void {
    assert(before.id === after.id, "both states are of one mirror");
    if (!isWritable(before) || after.phase !== "demoting") return;
    const ended = sleep(this.#clock, GRACE_MS).then(() => void this.#graces.delete(bucket));
    this.#graces.set(bucket, ended);
  }

  /** @returns undefined if the bucket is not in a grace period */
  graceEnded(bucket: BucketName): Promise<void> | undefined {
    return this.#graces.get(bucket);
  }

  /** Responds to the refused writes, and returns the others. */
  admit(writes: readonly QueuedWrite[], { mirrors }: MirrorConfig): readonly QueuedWrite[] {
    if (mirrors === undefined) return writes;
    return writes.filter((write) => {
      const { key, isClientWrite, isMaintenance } = write;
      const bucket = bucketOfRecordKey(key);
      const mirror = mirrors.get(bucket);
      const isAllowed =
        isClientWrite === true
          ? isWritable(mirror) || (mirror?.phase === "demoting" && this.#graces.has(bucket))
          : isMaintenance === true || mirror?.phase !== "clearing";
      if (!isAllowed) respondTo(write, { kind: "refused", reason: "read-only" });
      return isAllowed;
    });
  }
}
