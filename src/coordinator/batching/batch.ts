import { KvError } from "../../core/errors.ts";
import type { BatchItem, BatchResult, Operations, ReadResult } from "../../ports/operations.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { RESPONSE_BYTES_MAX } from "../admission/response-budget.ts";
import type { ResponseBudget } from "../admission/response-budget.ts";

/** Concurrency limit within one batch, so that it does not starve other clients. */
const ITEMS_AT_ONCE = 16;

interface BatchPlan {
  readonly items: readonly BatchItem[];
  readonly deadline: Instant;
}

interface BatchModules {
  readonly clock: Clock;
  readonly operations: Pick<Operations, "read" | "write">;
  readonly telemetry: Telemetry;
  readonly responseBudget: Pick<ResponseBudget, "observe">;
}

/**
 * Runs the items concurrently, each as a separate operation with the batch's remaining time. A failed item yields an
 * error result and does not affect the others.
 */
export async function batch(
  { items, deadline }: BatchPlan,
  modules: BatchModules,
): Promise<readonly BatchResult[]> {
  const { clock, operations, telemetry } = modules;
  const results: BatchResult[] = [];
  const left = items.entries();
  let bytes = 0;
  const run = async (item: BatchItem): Promise<BatchResult> => {
    // At least 1 ms, so that a late item is rejected by the operation itself, without doing any work.
    const timeoutMs = Math.max(1, deadline - clock.now());
    if (item.kind === "write") {
      return { kind: "write", result: await operations.write({ ...item, timeoutMs }) };
    }
    if (bytes >= RESPONSE_BYTES_MAX) {
      telemetry.metrics.refused.with("batchAnswerBytesMax").add();
      throw new KvError(
        "batch-too-large",
        "earlier values filled the batch's response; read this key again",
      );
    }
    const result = await operations.read({ ...item, timeoutMs });
    const size = sizeOf(result);
    modules.responseBudget.observe(size);
    bytes += size;
    return { kind: "read", result };
  };
  const work = async (): Promise<void> => {
    for (const [at, item] of left) {
      try {
        results[at] = await run(item);
      } catch (error) {
        results[at] = { kind: "failed", error: known(error, telemetry) };
      }
    }
  };
  await Promise.all(Array.from({ length: ITEMS_AT_ONCE }, work));
  return results;
}

/** Total bytes of the values in a read result. */
export function sizeOf({ version, siblings }: ReadResult): number {
  const versions = siblings.length > 0 ? siblings : [version];
  return versions.reduce((sum, one) => sum + (one?.content?.value.length ?? 0), 0);
}

/**
 * Converts an unexpected exception to `internal`, so that a bug in one item does not hide the results of the others.
 */
function known(error: unknown, { log }: Telemetry): KvError {
  if (error instanceof KvError) return error;
  log.error({ err: error }, "internal error in a batch item");
  return new KvError(
    "internal",
    "this operation of the batch failed unexpectedly; see the node's log",
    {},
    { cause: error },
  );
}
