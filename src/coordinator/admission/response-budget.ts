import { VALUE_BYTES_MAX } from "../../core/buckets/bucket.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { AdmissionQueue } from "./admission-queue.ts";
import type { AdmissionQueueModules, Waits } from "./admission-queue.ts";

const MiB = 1024 * 1024;
/** Bytes of values in one answer. Reads that are in flight when this is reached still add theirs. */
export const RESPONSE_BYTES_MAX = 8 * MiB;
/** Of all batches that are under way. As JSON their answers take several times as much. */
const ROOM_BYTES = 4 * RESPONSE_BYTES_MAX;
/** How much of the expected size is left after a read of something smaller. */
const MEMORY = 0.9;

/**
 * Lets batches of reads begin as long as there is room for their answers. Nobody knows before how long the values are,
 * so they are expected to be as long as the longest of late.
 */
export class ResponseBudget {
  readonly #turns: AdmissionQueue;
  #expectedBytes = VALUE_BYTES_MAX;

  constructor(options: { readonly requestTimeoutMaxMs: number }, modules: AdmissionQueueModules) {
    const about = { bound: "batchAnswersBytesMax", what: "batches with large answers" };
    this.#turns = new AdmissionQueue({ ...options, ...about }, new ByteBudget(ROOM_BYTES), modules);
  }

  /** @throws KvError `overloaded`: the turn did not come in time */
  run<T>(
    { reads, ...waits }: Omit<Waits, "size"> & { readonly reads: number },
    work: (timeoutMs: number | undefined) => Promise<T>,
  ): Promise<T> {
    if (reads === 0) return work(waits.timeoutMs);
    const size = Math.min(RESPONSE_BYTES_MAX, reads * this.#expectedBytes);
    return this.#turns.run({ ...waits, size }, work);
  }

  /** A batch has read this many bytes from one key. */
  learn(bytes: number): void {
    this.#expectedBytes = Math.max(bytes, this.#expectedBytes * MEMORY);
  }
}
