import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import type { BatchOperation, BatchResult } from "../batch.ts";
import type { DeleteOptions, RequestOptions } from "../calls/call-options.ts";
import { isKvError } from "./scan.ts";

type Key = string | Uint8Array;
type Options = Pick<DeleteOptions, "bucket" | "w" | "durability" | "timeoutMs" | "signal">;

export interface BatchModules {
  readonly batch: (
    operations: readonly BatchOperation[],
    options: RequestOptions,
  ) => Promise<readonly BatchResult[]>;
  readonly mintWriteId: () => string;
}

/** A key whose delete was not acknowledged. */
export interface Undeleted {
  readonly key: Key;
  /** Set if the delete may have been applied. Its retry must use this id. */
  readonly writeId: string | undefined;
}

/**
 * Deletes keys in full batches, which cost the client and the nodes less than coalesced calls. Never rejects.
 *
 * @returns the keys that remain to be deleted
 */
export async function deleteInBatches(
  keys: readonly Key[],
  options: Options,
  modules: BatchModules,
): Promise<readonly Undeleted[]> {
  const batches: Promise<readonly Undeleted[]>[] = [];
  for (let at = 0; at < keys.length; at += BATCH_ITEMS_MAX)
    batches.push(deleteBatch(keys.slice(at, at + BATCH_ITEMS_MAX), options, modules));
  return (await Promise.all(batches)).flat();
}

async function deleteBatch(
  keys: readonly Key[],
  { bucket = DEFAULT_BUCKET, w, durability, timeoutMs, signal }: Options,
  { batch, mintWriteId }: BatchModules,
): Promise<readonly Undeleted[]> {
  const deletes = keys.map(
    (key) => ({ op: "delete", key, bucket, w, durability, writeId: mintWriteId() }) as const,
  );
  try {
    const results = await batch(deletes, { timeoutMs, signal });
    const rest: Undeleted[] = [];
    for (const [at, sent] of deletes.entries()) {
      const result = results[at];
      if (result?.kind === "written") continue;
      rest.push(undeleted(sent, result?.kind === "failed" ? result.error : undefined));
    }
    return rest;
  } catch (error) {
    return deletes.map((sent) => undeleted(sent, error));
  }
}

function undeleted({ key, writeId }: Undeleted, error: unknown): Undeleted {
  const hadNoEffect = isKvError(error) && error.outcome === "not-applied";
  return { key, writeId: hadNoEffect ? undefined : writeId };
}
