import { assert } from "../../../core/assert.ts";
import type { Instant } from "../../../ports/clock.ts";
import { respondTo, type QueuedWrite } from "./commit-requests.ts";

/** Records above this size are queued separately, so that they do not delay small ones. */
const SMALL_RECORD_BYTES_MAX = 64 * 1024;

/**
 * The writes that wait for the next batch of the `CommitQueue`. Small writes overtake large ones, but every batch also
 * takes a large one. Reordering is safe: merging is commutative, and a register checks each request against its state
 * at commit time.
 *
 * A write whose deadline has passed is refused, not stored. Tombstone GC relies on that: it waits out the longest
 * deadline before it removes a tombstone, so that no repair with the deleted value can still be queued.
 */
export class WaitingWrites {
  readonly #small = new WriteQueue();
  readonly #large = new WriteQueue();

  get length(): number {
    return this.#small.length + this.#large.length;
  }

  /** The total size of the queued records. */
  get bytes(): number {
    return this.#small.bytes + this.#large.bytes;
  }

  /** The oldest small write or, if there is none, the oldest large one. */
  get first(): QueuedWrite | undefined {
    return this.#small.first ?? this.#large.first;
  }

  all(): readonly QueuedWrite[] {
    return [...this.#small.all(), ...this.#large.all()];
  }

  push(write: QueuedWrite): void {
    (sizeOf(write) > SMALL_RECORD_BYTES_MAX ? this.#large : this.#small).push(write);
  }

  /** Takes about `bytesMax` of records, at least one. Writes whose deadline has passed are refused. */
  take(bytesMax: number, now: Instant): readonly QueuedWrite[] {
    const taken: QueuedWrite[] = [];
    this.#small.takeInto(taken, { bytesMax, now });
    const smallBytes = taken.reduce((sum, write) => sum + sizeOf(write), 0);
    this.#large.takeInto(taken, { bytesMax: bytesMax - smallBytes, now });
    return taken;
  }
}

export function sizeOf({ record }: Pick<QueuedWrite, "record">): number {
  return record?.bytes.length ?? 0;
}

class WriteQueue {
  /** In order of arrival. */
  #writes: QueuedWrite[] = [];
  bytes = 0;

  get length(): number {
    return this.#writes.length;
  }

  get first(): QueuedWrite | undefined {
    return this.#writes[0];
  }

  all(): readonly QueuedWrite[] {
    return this.#writes;
  }

  push(write: QueuedWrite): void {
    this.#writes.push(write);
    this.bytes += sizeOf(write);
  }

  /** Moves up to `bytesMax` of writes to `taken`, but at least one. Rejects those whose deadline has passed. */
  takeInto(taken: QueuedWrite[], { bytesMax, now }: { bytesMax: number; now: Instant }): void {
    let bytes = 0;
    let count = 0;
    for (const waiting of this.#writes) {
      const size = sizeOf(waiting);
      if (bytes > 0 && bytes + size > bytesMax) break;
      count += 1;
      this.bytes -= size;
      if (now > waiting.deadline) {
        respondTo(waiting, { kind: "refused", reason: "expired" });
        continue;
      }
      bytes += size;
      taken.push(waiting);
    }
    this.#writes = count === this.#writes.length ? [] : this.#writes.slice(count);
    assert(this.#writes.length > 0 || this.bytes === 0, "an empty queue counts no bytes");
  }
}
