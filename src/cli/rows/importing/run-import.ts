import type { Command } from "commander";
import { CliError, exitCodeOf } from "../../exit-code.ts";
import type { WriteFlags } from "../../key-options.ts";
import type { Terminal } from "../../output/output.ts";
import { bulkTimeout } from "../../settings/apply.ts";
import type { Concurrency } from "../concurrency.ts";
import { exitCodeAfter, importRows, ImportTally } from "../import-rows.ts";
import { LeadingSlashWarning } from "../leading-slash-warning.ts";
import { NodeClock } from "../node-clock.ts";
import { Progress } from "../progress.ts";
import type { Choice } from "../reading/reading.ts";
import { BucketConflict, RowBuckets } from "../row-buckets.ts";
import { ROW_TIMEOUT_MS, RowClient } from "../row-client.ts";
import { RowErrors } from "../row-errors.ts";
import { RowWriter, unexpiredOf, type BucketRow } from "../row-writer.ts";
import { rowText } from "../row.ts";
import { openFileInput, type Input } from "./input.ts";
import { openRedisInput } from "./redis-input.ts";
import { isRedisUrl } from "./redis-servers.ts";
import { reportBuckets, reportOutcome, type Outcome } from "./report.ts";
import { RowCheck, type CheckFlags } from "./row-check.ts";
import { SeenKeys, TemporaryFileError } from "./seen-keys.ts";

/** Enough rows to show whether the file was parsed as intended. */
const SHOWN_MAX = 3;

/** How messages name what has selected a bucket, by the origin of that setting. */
const AMBIENT: ReadonlyMap<string | undefined, string> = new Map([
  ["variable", "KV_BUCKET"],
  ["profile", "the profile"],
]);

interface ImportFlags extends WriteFlags, Choice, CheckFlags {
  readonly concurrency: Concurrency;
  readonly dryRun?: boolean;
  readonly includeLeases?: boolean;
  readonly keepBuckets?: boolean;
}

interface Job extends Terminal {
  readonly flags: ImportFlags;
  readonly input: Input;
  readonly buckets: RowBuckets;
  readonly clock: NodeClock;
}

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
  await using input = await (isRedisUrl(from) ? openRedisInput : openFileInput)(
    from,
    flags,
    terminal,
  );
  const { signal } = shell;
  await using client = dryRun ? undefined : await RowClient.open(flags, { concurrency, signal });
  const job = {
    ...terminal,
    flags,
    input,
    buckets,
    clock: client?.clock ?? new NodeClock(undefined),
  };
  const finish = async (outcome: Outcome): Promise<number> => {
    if (buckets.overridden !== undefined)
      await output.note(
        `the rows of bucket '${buckets.overridden}' go to the selected one, '${bucket}'`,
      );
    await reportOutcome(outcome, { dryRun, output });
    return exitCodeAfter(outcome.tally);
  };
  const timeoutMs = bulkTimeout(command, ROW_TIMEOUT_MS);
  if (client !== undefined && input.kind === "stream") {
    using seen = await SeenKeys.open();
    const outcome = await storeRows(job, { client, timeoutMs, seen });
    if (outcome.tally.imported > 0) await reportBuckets(outcome.check, flags, terminal);
    return await finish(outcome);
  }
  const checked = await checkRows(job);
  if (checked.isRejected === true) {
    if (!dryRun) await output.warn("nothing was imported, because some rows are refused");
    return await finish(checked);
  }
  const unfit = await reportBuckets(checked.check, flags, terminal);
  if (unfit !== undefined) throw unfit;
  if (client === undefined) return await finish(checked);
  const stored = await storeRows(job, { client, timeoutMs, seen: undefined });
  stored.check.repeated = checked.check.repeated;
  return await finish(stored);
}

/** Counts what an import would do, and shows the first rows of a dry run. */
async function checkRows({ flags, input, buckets, clock, output, shell }: Job): Promise<Outcome> {
  const { dryRun = false, quiet = false } = flags;
  using seen = input.kind === "server" ? undefined : await SeenKeys.open();
  const check = new RowCheck(flags, { buckets, clock, seen });
  const tally = new ImportTally();
  const progress = await Progress.open({ bytes: input.bytes, verb: "check", quiet }, shell);
  const errors = new RowErrors(output, progress);
  try {
    for await (const entry of input.entries({ isCheck: !dryRun, clock })) {
      try {
        const liveBefore = check.live;
        const row = check.rowOf(entry);
        if (dryRun && row !== undefined && check.live > liveBefore && liveBefore < SHOWN_MAX) {
          const text = rowText({ ...row, contents: unexpiredOf(row, clock.now()) });
          await progress.print(() => output.note(text));
        }
      } catch (error) {
        tally.refused += 1;
        tally.exitCodes.add(exitCodeOf(error));
        await errors.report(entry, error);
        if (error instanceof BucketConflict || error instanceof TemporaryFileError) break;
      }
      progress.row(entry);
    }
  } catch (error) {
    throw shell.signal.aborted ? shell.signal.reason : error;
  } finally {
    progress.close();
    await errors.end();
  }
  const isRejected = tally.refused > 0 && input.kind !== "stream";
  if (!isRejected) [tally.imported, tally.expired] = [check.live, check.expired];
  return { tally, check, isRejected, rowsPerSecond: 0 };
}

async function storeRows(
  { flags, input, buckets, clock, output, shell }: Job,
  { client, timeoutMs, seen }: { client: RowClient; timeoutMs: number; seen: SeenKeys | undefined },
): Promise<Outcome> {
  const { w, durability, includeLeases, concurrency, quiet = false } = flags;
  const { signal } = shell;
  const check = new RowCheck(flags, { buckets, clock, seen });
  const progress = await Progress.open({ bytes: input.bytes, verb: "import", quiet }, shell);
  const errors = new RowErrors(output, progress);
  const writer = new RowWriter(client, { w, durability, includeLeases, timeoutMs });
  const slashes = new LeadingSlashWarning();
  const write = (row: BucketRow) => {
    slashes.add(row.bucket, row.key);
    return writer.write(row);
  };
  // An import that stops early leaves them open.
  await using entries = input.entries({ isCheck: false, clock });
  const tally = await importRows(
    entries,
    { write },
    {
      rowOf: check.rowOf,
      concurrency,
      signal,
      onDone: (entry) => progress.row(entry),
      onRefused: (entry, error) => errors.report(entry, error),
    },
  );
  progress.close();
  await errors.end();
  const { imported, expired, refused, inDoubt, stopped } = tally;
  // Not even the first row could be read, so this is probably the wrong file.
  if (stopped instanceof CliError && imported + expired + refused + inDoubt === 0) throw stopped;
  if (imported > 0) await slashes.print(flags, output, signal);
  return { tally, check, rowsPerSecond: progress.rowsPerSecond() };
}
