import { ByteBudget } from "../../core/limits/byte-budget.ts";
import type { Clock } from "../../ports/clock.ts";
import type { BatchRequest, BatchResult, Operations } from "../../ports/operations.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Admission } from "../admission/admission.ts";
import { ResponseBudget } from "../admission/response-budget.ts";
import { AdmissionQueue } from "../admission/admission-queue.ts";
import type { WriteBudget } from "../admission/write-budget.ts";
import { batch } from "./batch.ts";

/** Limit on concurrent batches, each of which keeps its request and responses in memory. */
const BATCHES_MAX = 32;

interface BatchesModules {
  readonly admission: Pick<Admission, "timeoutMs">;
  readonly clock: Clock;
  /** These writes bypass the write budget, because the batch has already reserved it for all of them. */
  readonly operations: Pick<Operations, "read" | "write">;
  readonly telemetry: Telemetry;
  readonly writeBudget: WriteBudget;
}

/**
 * Admits and runs batches. A batch is queued as a unit: if its writes were queued individually, they would use up each
 * other's time.
 */
export class Batches {
  readonly #modules: BatchesModules & { readonly responseBudget: ResponseBudget };
  readonly #queue: AdmissionQueue;

  constructor(options: { readonly requestTimeoutMaxMs: number }, modules: BatchesModules) {
    this.#modules = { ...modules, responseBudget: new ResponseBudget(options, modules) };
    const about = { ...options, bound: "batchesMax", what: "batches" };
    this.#queue = new AdmissionQueue(about, new ByteBudget(BATCHES_MAX), modules);
  }

  async run({ items, timeoutMs }: BatchRequest): Promise<readonly BatchResult[]> {
    const { admission, responseBudget, clock, writeBudget } = this.#modules;
    const refused = "not-applied";
    let [reads, size] = [0, 0];
    for (const item of items) {
      if (item.kind === "read") reads += 1;
      else size += item.content?.value.length ?? 0;
    }
    const run = (leftMs: number | undefined): Promise<readonly BatchResult[]> => {
      const deadline = clock.now() + admission.timeoutMs(leftMs);
      return batch({ items, deadline }, this.#modules);
    };
    return this.#queue.run({ size: 1, timeoutMs, refused }, (leftMs) =>
      responseBudget.run({ reads, timeoutMs: leftMs, refused }, (stillMs) =>
        writeBudget.run({ size, timeoutMs: stillMs, refused }, run),
      ),
    );
  }
}
