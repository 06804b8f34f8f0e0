import { etagOf } from "../../../client/responses/reading.ts";
import type { KvClient } from "../../../client/client.ts";
import { keyBytes } from "../../../client/calls/target.ts";
import { base64url } from "../../../core/encoding/bytes.ts";
import { hasCode } from "../../../core/errors.ts";
import { keyName } from "../../output/json-bytes.ts";
import { importRows, type ImportTally } from "../../rows/import-rows.ts";
import type { Entry } from "../../rows/reading/entry.ts";
import { RowBuckets } from "../../rows/row-buckets.ts";
import { ROW_TIMEOUT_MS, type RowClient } from "../../rows/row-client.ts";
import { unexpiredOf, type BucketRow, type RowResult } from "../../rows/row-writer.ts";
import { parseRow } from "../../rows/row.ts";
import type { LatestRows } from "../latest-rows.ts";
import type { BucketPlan } from "./restore-buckets.ts";
import { RowNumbers } from "../row-numbers.ts";
import type { Concurrency } from "../../rows/concurrency.ts";

interface DeleteOptions {
  readonly concurrency: Concurrency;
  /** Counts, and deletes nothing. */
  readonly dryRun: boolean;
}

interface DeleteModules {
  readonly rows: LatestRows;
  readonly lister: Pick<KvClient, "list">;
  readonly client: RowClient;
  readonly signal: AbortSignal;
  readonly onRefused: (entry: Entry, error: unknown) => Promise<void>;
}

export interface DeleteCounts {
  deleted: number;
  /** Keys that are not in the backup, and stay because no restore of it wrote their values. */
  notDeleted: number;
}

/**
 * Deletes the keys of a bucket that an earlier restore wrote and that have no value in the backup. It compares the keys
 * instead of replaying tombstones, because a bucket that was copied in full has no tombstones in the backup.
 */
export async function applyDeletes(
  plan: BucketPlan,
  { concurrency, dryRun }: DeleteOptions,
  modules: DeleteModules,
): Promise<DeleteCounts & { readonly tally: ImportTally }> {
  const { client, signal, onRefused } = modules;
  const counts: DeleteCounts = { deleted: 0, notDeleted: 0 };
  const write = async (row: BucketRow): Promise<RowResult> => {
    const outcome = await deleteIfRestored(row, { plan, dryRun }, client);
    if (outcome !== "absent") counts[outcome] += 1;
    return { retried: false, expired: false };
  };
  const buckets = new RowBuckets({ bucket: plan.name, isTyped: true });
  const options = { buckets, concurrency, signal, onRefused, onDone: () => undefined };
  const tally = await importRows(surplusKeys(plan, modules), { write }, options);
  return { ...counts, tally };
}

/** A delete row for each key of the cluster's bucket that has no live value in the backup. */
async function* surplusKeys(
  { name, copy, readQuorum }: BucketPlan,
  { rows, lister, client, signal }: DeleteModules,
): AsyncGenerator<Entry> {
  const live = new RowNumbers();
  for await (const entry of rows.entries({ bucket: copy.properties.name })) {
    signal.throwIfAborted();
    const row = parseRow(entry.fields());
    if (unexpiredOf(row, client.now()).length > 0) live.set(base64url(row.key), 0);
  }
  const options = { bucket: name, r: readQuorum, timeoutMs: ROW_TIMEOUT_MS, signal };
  for await (const { keys } of lister.list(options)) {
    for (const key of keys.map(keyBytes)) {
      const key64 = base64url(key);
      if (live.get(key64) !== undefined) continue;
      const fields = new Map(Object.entries({ key64, siblings: [{ value: null }] }));
      yield { where: `deleting ${keyName(key)} in bucket '${name}'`, end: 0, fields: () => fields };
    }
  }
}

async function deleteIfRestored(
  { key, bucket }: BucketRow,
  { plan, dryRun }: { readonly plan: BucketPlan; readonly dryRun: boolean },
  client: RowClient,
): Promise<keyof DeleteCounts | "absent"> {
  const timeoutMs = ROW_TIMEOUT_MS;
  const found = await client.get(key, { bucket, r: plan.readQuorum, timeoutMs });
  if (found.kind === "absent") return "absent";
  if (!plan.provenance.isRestored(found)) return "notDeleted";
  if (dryRun) return "deleted";
  // Both guards protect a value that a client writes after the read. An lww bucket has neither.
  const isStrong = plan.copy.properties.mode === "strong";
  const guard = isStrong ? { ifMatch: etagOf(found) } : { context: found.context };
  try {
    await client.put(key, null, { bucket, timeoutMs, ...guard });
    return "deleted";
  } catch (error) {
    if (!hasCode(error, "condition-unmet")) throw error;
    return error.data.etag === undefined ? "absent" : "notDeleted";
  }
}
