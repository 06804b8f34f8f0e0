import { KvError } from "../../core/errors.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { BatchRequest, BatchResult } from "../../ports/operations.ts";
import { AdmissionQueue } from "../admission/admission-queue.ts";
import { Batch, type BatchModules } from "./batch.ts";
import { KeyOrder } from "./key-order.ts";
import { labelOf, type Indexed } from "./plan.ts";

/** The share of `operationsMax` that the items of batches may use. The rest is left for single requests. */
const OPERATIONS_SHARE = 0.5;
/** Limit on the reads of all batches that run as single operations, each of which may return a large value. */
const SINGLE_READS_MAX = 512;

interface BatchesOptions {
  readonly operationsMax: number;
}

/**
 * The entry point for batch requests. A batch waits for its budgets, and then runs as a `Batch`. Each user's queue is
 * FIFO, so smaller batches cannot starve a large one.
 */
export class Batches {
  readonly #modules: BatchModules;
  readonly #itemsMax: number;
  /** Its `ByteBudget` counts items, as that of `singleReads` counts reads. */
  readonly #queue: AdmissionQueue;

  constructor(options: BatchesOptions, modules: Omit<BatchModules, "singleReads">) {
    const reads = { bound: "batchAnswersBytesMax", what: "reads of batches" };
    const singleReads = new AdmissionQueue(reads, new ByteBudget(SINGLE_READS_MAX), modules);
    this.#modules = { ...modules, singleReads };
    this.#itemsMax = Math.ceil(options.operationsMax * OPERATIONS_SHARE);
    const batchLimits = { bound: "batchesMax", what: "batches" };
    this.#queue = new AdmissionQueue(batchLimits, new ByteBudget(this.#itemsMax), modules);
  }

  async run({
    items,
    ordered = true,
    queuedMs,
    timeoutMs,
  }: BatchRequest): Promise<readonly BatchResult[]> {
    const { admission, budgets, clock } = this.#modules;
    const user = items[0]?.user;
    using _load = user === undefined ? undefined : admission.pacer.track(user, items.length);
    const writes = items.filter((item) => item.kind === "write");
    const demand = {
      writes,
      isAtomic: false as const,
      attempt: writes.reduce((highest, { attempt }) => Math.max(highest, attempt), 1),
      keys: { queue: this.#queue, count: items.length },
      reads: items.length - writes.length,
      timeoutMs,
      queuedMs,
      user,
      onRejected: (error: KvError): void => {
        for (const item of items)
          admission.inflight.countRejected({ op: labelOf(item), bucket: item.bucket }, error);
      },
    };
    return await budgets.run(demand, (admittedWrites, leftMs) => {
      const batch = new Batch(admission.deadlineOf(clock.now(), leftMs), this.#modules);
      const remaining = admittedWrites.values();
      const indexed: Indexed[] = [];
      items.forEach((item, at) => {
        const admitted = item.kind === "read" ? item : (remaining.next().value ?? item);
        if (admitted instanceof KvError) batch.fail({ at, item }, admitted);
        else indexed.push({ at, item: admitted });
      });
      return this.#runItems(batch, indexed, ordered);
    });
  }

  async #runItems(
    batch: Batch,
    items: readonly Indexed[],
    ordered: boolean,
  ): Promise<readonly BatchResult[]> {
    const { admission, clock } = this.#modules;
    const { pacer } = admission;
    const user = items[0]?.item.user;
    // A user with many items runs them in slices while other users are active, so as not to slow those down.
    const pacing = { user, until: (clock.now() + batch.deadline) / 2 };
    const run = (part: readonly Indexed[]): Promise<void> =>
      pacer.mustPace(user)
        ? pacer.pace(part, pacing, (slice) => batch.run(slice))
        : batch.run(part);
    const order = ordered ? new KeyOrder(batch, run) : undefined;
    // There is more than one part only if `operationsMax` is very low.
    for (let at = 0; at < items.length; at += this.#itemsMax) {
      const part = items.slice(at, at + this.#itemsMax);
      await (order === undefined ? run(part) : order.run(part));
    }
    return batch.results;
  }
}
