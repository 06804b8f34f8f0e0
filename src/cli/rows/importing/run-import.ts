import type { Command } from "commander";
import { KvError } from "../../../core/errors.ts";
import { bulkTimeout } from "../../settings/apply.ts";
import type { Terminal } from "../../output/output.ts";
import { exitCodeAfter } from "../import-rows.ts";
import { NodeClock } from "../node-clock.ts";
import { RowBuckets } from "../row-buckets.ts";
import { ROW_TIMEOUT_MS, RowClient } from "../row-client.ts";
import { checkRows } from "./check-rows.ts";
import { openFileInput } from "./input.ts";
import type { ImportFlags } from "./job.ts";
import { rejectRedisCertificate } from "./redis-certificate.ts";
import { openRedisInput } from "./redis-input.ts";
import { isRedisUrl, rejectConnectionString } from "./redis-url.ts";
import { reportBuckets, reportOutcome, type Outcome } from "./report.ts";
import { storeRows } from "./store-rows.ts";
import { Targets } from "./targets.ts";

/** How messages name what has selected a bucket, by the origin of that setting. */
const AMBIENT: ReadonlyMap<string | undefined, string> = new Map([
  ["variable", "KV_BUCKET"],
  ["profile", "the profile"],
]);

/** Checks all rows, unless they can be read only once, and then stores them. @returns the exit code */
export async function runImport(
  from: string,
  command: Command,
  terminal: Terminal,
): Promise<number> {
  const flags = command.optsWithGlobals<ImportFlags>();
  const { bucket, concurrency, dryRun = false } = flags;
  const { output, shell } = terminal;
  const origin = flags.keepBuckets === true ? undefined : command.getOptionValueSource("bucket");
  const buckets = new RowBuckets({
    bucket,
    isTyped: origin === "cli",
    ambient: AMBIENT.get(origin),
  });
  await rejectConnectionString(from);
  if (!isRedisUrl(from)) rejectRedisCertificate(flags);
  await using input = await (isRedisUrl(from) ? openRedisInput : openFileInput)(
    from,
    flags,
    terminal,
  );
  const { signal } = shell;
  await using client = await RowClient.open(flags, { concurrency, signal }).catch(
    (error: unknown) => {
      // A preview also works without a cluster.
      if (dryRun && error instanceof KvError) return undefined;
      throw error;
    },
  );
  const clock = client?.clock ?? new NodeClock(undefined);
  const targets = new Targets({ client: client?.lookups, clock, signal });
  const timeoutMs = bulkTimeout(command, ROW_TIMEOUT_MS);
  const job = { ...terminal, flags, input, buckets, clock, targets, timeoutMs };
  const report = { targets, dryRun, output };
  const finish = async (outcome: Outcome): Promise<number> => {
    if (buckets.overridden !== undefined)
      await output.note(
        `the rows of bucket '${buckets.overridden}' go to the selected one, '${bucket}'`,
      );
    await reportOutcome(outcome, { dryRun, output });
    return exitCodeAfter(outcome.tally);
  };
  if (client !== undefined && !dryRun && input.kind === "stream") {
    const outcome = await storeRows(job, { client, occupied: undefined });
    if (outcome.tally.imported > 0) await reportBuckets(outcome.check, report);
    return await finish(outcome);
  }
  const checked = await checkRows(job, client);
  if (checked.isRejected === true) {
    if (!dryRun) await output.warn("nothing was imported, because some rows are refused");
    return await finish(checked);
  }
  const unfit = await reportBuckets(checked.check, report);
  if (unfit !== undefined) throw unfit;
  if (client === undefined || dryRun) return await finish(checked);
  const stored = await storeRows(job, { client, occupied: checked.occupied });
  stored.check.repeated = checked.check.repeated;
  return await finish(stored);
}
