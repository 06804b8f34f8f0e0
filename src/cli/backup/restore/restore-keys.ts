import type { KvClient } from "../../../client/client.ts";
import { EXIT } from "../../exit-code.ts";
import { errorLine, type Output, type Terminal } from "../../output/output.ts";
import { exitCodeAfter, type ImportTally } from "../../rows/import-rows.ts";
import { Progress } from "../../rows/progress.ts";
import { RowClient } from "../../rows/row-client.ts";
import { RowErrors } from "../../rows/row-errors.ts";
import type { Existing, Guard } from "../../rows/row-writer.ts";
import type { GlobalFlags } from "../../settings/global-flags.ts";
import type { LatestRows } from "../latest-rows.ts";
import type { Manifest } from "../manifest.ts";
import type { BucketPlan } from "./restore-buckets.ts";
import { applyDeletes, type DeleteCounts } from "./restore-deletes.ts";
import { NONE_MISSING } from "./restore-prefix.ts";
import { restoreRows } from "./restore-rows.ts";
import type { SourceHistory } from "./source-history.ts";
import type { Concurrency } from "../../rows/concurrency.ts";

export interface KeysFlags extends GlobalFlags {
  readonly existing?: Existing;
  readonly includeLeases?: boolean;
  readonly applyDeletes?: boolean;
  readonly ignoreIdentity?: boolean;
  readonly as?: string;
  readonly prefix?: string;
  readonly from: number;
  readonly concurrency: Concurrency;
}

interface Job {
  readonly rows: LatestRows;
  readonly history: SourceHistory;
  readonly plans: readonly BucketPlan[];
  readonly flags: KeysFlags;
  readonly omitted: Manifest["omitted"];
  /** The backup that was chosen from a directory; undefined: the user named the file. */
  readonly file: string | undefined;
}

interface Modules extends Terminal {
  readonly lister: Pick<KvClient, "list">;
  /** Makes `lww` writes lose to those that clients have made since the restore began. */
  readonly lww: Guard;
}

/** Writes the backup's keys, applies its deletes if asked to, and reports the result. @returns the exit code */
export async function restoreKeys(job: Job, modules: Modules): Promise<number> {
  const { rows, plans, flags, omitted } = job;
  const { lww, output, shell } = modules;
  const { signal } = shell;
  // Defaults to keep: a bucket that was just empty may have writers too, and the user did not ask to overwrite them.
  const { existing = "keep", includeLeases, concurrency, from, as } = flags;
  await using client = await RowClient.open(flags, { concurrency, signal });
  const quiet = flags.quiet === true;
  const progress = await Progress.open({ bytes: rows.bytes, verb: "restore", quiet }, shell);
  const options = { existing, includeLeases, concurrency, from, as, plans };
  const written = await restoreRows(rows, options, { client, lww, output, progress, signal });
  const { tally, kept, next } = written;
  const rowsPerSecond = progress.rowsPerSecond();
  const deletes =
    flags.applyDeletes === true && isComplete(tally)
      ? await deleteInAll(job, client, modules)
      : undefined;
  const failed = isComplete(tally) ? deletes?.failed : tally;
  if (failed !== undefined) await output.warn(resumeAdvice(failed, { ...job, existing, next }));
  if (flags.prefix !== undefined) {
    if (failed === undefined && tally.imported === kept) await output.warn(NONE_MISSING);
  } else if (flags.applyDeletes !== true && existing === "replace") {
    await warnOfSkippedDeletes(plans, written.skippedDeletes, output);
  }
  const counts = {
    restored: tally.imported - kept,
    kept,
    expired: tally.expired,
    refused: failed?.refused ?? 0,
    ...(deletes && { deleted: deletes.deleted }),
  };
  if (output.forPrograms) {
    const end = { complete: failed === undefined, from: failed === undefined ? null : next };
    await output.json({ ...counts, notDeleted: deletes?.notDeleted, ...end, omitted });
  } else {
    const parts = Object.entries(counts).map(([name, count]) => `${name} ${count}`);
    await output.data(`${parts.join(", ")}, ${rowsPerSecond} rows/s\n`);
  }
  return failed === undefined ? EXIT.ok : exitCodeAfter(failed);
}

/** How many keys `--apply-deletes` would delete, by bucket. It changes nothing. */
export async function previewDeletes(
  { rows, history, plans, flags }: Job,
  { lister, lww, output, shell: { signal } }: Modules,
): Promise<ReadonlyMap<string, number>> {
  const { concurrency, ignoreIdentity = false } = flags;
  await using client = await RowClient.open(flags, { concurrency, signal });
  const counts = new Map<string, number>();
  for (const plan of plans.filter(hasKeys)) {
    const errors: unknown[] = [];
    const onRefused = async (_entry: unknown, error: unknown): Promise<void> =>
      void (errors[0] ??= error);
    const modules = { rows, history, lister, lww, client, signal, onRefused };
    const { deleted, ofOtherCluster, tally } = await applyDeletes(
      plan,
      { concurrency, ignoreIdentity, dryRun: true },
      modules,
    );
    if (!isComplete(tally)) throw tally.stopped ?? errors[0];
    counts.set(plan.name, deleted);
    if (ofOtherCluster > 0) await output.warn(otherClusterWarning(plan, ofOtherCluster));
  }
  return counts;
}

/** Stops after the first bucket in which a delete fails. */
async function deleteInAll(
  { rows, history, plans, flags: { concurrency, ignoreIdentity = false } }: Job,
  client: RowClient,
  { lister, lww, output, shell }: Modules,
): Promise<Omit<DeleteCounts, "ofOtherCluster"> & { readonly failed?: ImportTally }> {
  const progress = await Progress.open({ bytes: undefined, verb: "delete", quiet: true }, shell);
  const sum = { deleted: 0, notDeleted: 0 };
  for (const plan of plans.filter(hasKeys)) {
    const errors = new RowErrors(output, progress);
    const onRefused = errors.report.bind(errors);
    const modules = { rows, history, lister, lww, client, signal: shell.signal, onRefused };
    const { deleted, notDeleted, ofOtherCluster, tally } = await applyDeletes(
      plan,
      { concurrency, ignoreIdentity, dryRun: false },
      modules,
    );
    await errors.end();
    sum.deleted += deleted;
    sum.notDeleted += notDeleted;
    if (ofOtherCluster > 0) await output.warn(otherClusterWarning(plan, ofOtherCluster));
    if (notDeleted > ofOtherCluster) {
      await output.warn(
        `bucket '${plan.name}': keys that are not in the backup but were not deleted, because a client (or a restore by kv 0.5.0 or earlier) wrote them: ${notDeleted - ofOtherCluster}`,
      );
    }
    if (!isComplete(tally)) return { ...sum, failed: tally };
  }
  return sum;
}

function otherClusterWarning({ name }: BucketPlan, count: number): string {
  return `bucket '${name}': keys that are not in the backup but stay, because they may have been restored from another cluster with the same id: ${count}; if this bucket should have only the keys of this backup's cluster, because there is no other or it replaced the other, restore again with --ignore-identity`;
}

async function warnOfSkippedDeletes(
  plans: readonly BucketPlan[],
  skipped: ReadonlyMap<string, number>,
  output: Output,
): Promise<void> {
  for (const { name, copy } of plans.filter(hasKeys)) {
    const count = skipped.get(copy.properties.name);
    if (count === undefined) continue;
    await output.warn(
      `bucket '${name}': deletes and expiries in the backup that were not applied: ${count}; if an earlier restore wrote these keys, --apply-deletes removes them`,
    );
  }
}

function resumeAdvice(
  { stopped, refused }: ImportTally,
  { file, existing, next }: Job & { readonly existing: Existing; readonly next: number },
): string {
  const why =
    stopped === undefined ? `keys that could not be written: ${refused}` : errorLine(stopped);
  // The directory may have a newer backup by then, whose parts are numbered differently.
  const pinned = file === undefined ? "" : `, and with '${file}' instead of the directory`;
  return `the restore is not complete: ${why}; to resume, repeat the command with --existing ${existing} --from ${next}${pinned}`;
}

function hasKeys({ state }: BucketPlan): boolean {
  return state === "has keys";
}

function isComplete({ stopped, refused }: ImportTally): boolean {
  return stopped === undefined && refused === 0;
}
