import { VALUE_BYTES_MAX } from "../../core/buckets/bucket.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { BaseModules } from "../../ports/base-modules.ts";
import { AdmissionQueue, type Claim } from "./admission-queue.ts";

const MiB = 1024 * 1024;
/** Limit on the value bytes in one batch response. Reads in flight when it is reached may exceed it. */
export const RESPONSE_BYTES_MAX = 8 * MiB;
/** The budget shared by all batches in flight. Their JSON responses are several times larger. */
const BUDGET_BYTES = 4 * RESPONSE_BYTES_MAX;
/** Factor by which the expected value size decays with each smaller read. */
const DECAY = 0.9;

/**
 * Admits read batches while the byte budget has capacity for their responses. Value sizes are unknown in advance, so
 * each is estimated by a decaying maximum: a larger value raises the estimate at once, and each smaller one lowers it
 * by at most 10%.
 */
export class ResponseBudget {
  readonly #queue: AdmissionQueue;
  #expectedBytes = VALUE_BYTES_MAX;

  constructor(modules: BaseModules) {
    // `bound` is the public label under which the metrics count refusals. Here it stands for `BUDGET_BYTES`.
    const about = { bound: "batchAnswersBytesMax", what: "batches with large answers" };
    this.#queue = new AdmissionQueue(about, new ByteBudget(BUDGET_BYTES), modules);
  }

  /** @throws KvError `overloaded` if the queue is full or the wait times out */
  acquire(reads: number, claim: Omit<Claim, "size">): Disposable | Promise<Disposable> {
    const size = Math.min(RESPONSE_BYTES_MAX, Math.ceil(reads * this.#expectedBytes));
    return this.#queue.acquire({ ...claim, size });
  }

  /** Updates the estimate with the bytes that a batch read from one key. */
  observe(bytes: number): void {
    this.#expectedBytes = Math.max(bytes, this.#expectedBytes * DECAY);
  }
}
