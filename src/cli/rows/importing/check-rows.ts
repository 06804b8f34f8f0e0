import { KvError } from "../../../core/errors.ts";
import { errorLine } from "../../output/output.ts";
import { ImportTally } from "../import-rows.ts";
import { Progress } from "../progress.ts";
import type { Entry } from "../reading/entry.ts";
import { BucketConflict } from "../row-buckets.ts";
import type { RowClient } from "../row-client.ts";
import { RowErrors } from "../row-errors.ts";
import { unexpiredOf } from "../row-writer.ts";
import { rowText } from "../row.ts";
import { Comparisons } from "./comparisons.ts";
import { EarlierRows } from "./earlier-rows.ts";
import { ExistingKeys } from "./existing-keys.ts";
import type { Job } from "./job.ts";
import type { Outcome } from "./report.ts";
import { RowCheck } from "./row-check.ts";
import { SeenKeys } from "./seen-keys.ts";
import { TemporaryFileError } from "./temporary-table.ts";
import { withClearExpiry } from "./unclear-expiry.ts";

/** Enough rows to show whether the file was parsed as intended. */
const SHOWN_MAX = 3;

interface Checked extends Outcome {
  /** The buckets that have keys of the rows; undefined: they were not compared. */
  readonly occupied: ReadonlySet<string> | undefined;
}

/**
 * Counts what an import would do, and shows the first rows of a dry run.
 * @param client undefined: a dry run without a cluster
 */
export async function checkRows(job: Job, client: RowClient | undefined): Promise<Checked> {
  const { flags, input, buckets, clock, targets, timeoutMs, output, shell } = job;
  const { dryRun = false, quiet = false } = flags;
  using seen = input.kind === "server" ? undefined : await SeenKeys.open();
  using earlier = flags.keepLast === true ? await EarlierRows.open() : undefined;
  const check = new RowCheck(flags, { buckets, clock, seen, mayBeExport: input.mayBeExport });
  const tally = new ImportTally();
  const progress = await Progress.open({ bytes: input.bytes, verb: "check", quiet }, shell);
  const errors = new RowErrors(output, progress);
  const refuse = (entry: Pick<Entry, "where">, error: unknown): Promise<void> => {
    tally.refuse(error);
    return errors.report(entry, error);
  };
  // Rows that had passed the check of the file.
  let unfit = 0;
  const refuseLive: typeof refuse = (entry, error) => {
    unfit += 1;
    return refuse(entry, error);
  };
  // With --existing no row is refused for what its key holds, so only a preview has to know.
  const existing =
    client !== undefined && (dryRun || flags.existing === undefined)
      ? new ExistingKeys({ existing: flags.existing, timeoutMs }, { client, earlier })
      : undefined;
  let comparisons =
    client &&
    existing &&
    new Comparisons(job, { client, existing, onRefused: (row, e) => refuseLive(row.entry, e) });
  const compare = async (): Promise<void> => {
    try {
      await comparisons?.flush();
    } catch (error) {
      if (!dryRun || !(error instanceof KvError)) throw error;
      comparisons = undefined;
      const text = `the rows are not compared with existing keys: ${errorLine(error)}`;
      await progress.print(() => output.warn(text));
    }
  };
  try {
    // The keys of a server all go to one bucket, and their values need not be fetched if that is empty.
    const isCompared =
      existing && input.kind === "server" && !(await targets.of(flags.bucket)).isEmpty;
    for await (const entry of input.entries({ isCheck: !dryRun && isCompared !== true, clock })) {
      const liveBefore = check.live;
      let isFull = false;
      try {
        const checked = check.rowOf(entry);
        if (checked !== undefined && check.live > liveBefore) {
          const target = await targets.of(checked.bucket);
          const row = withClearExpiry(checked, target);
          isFull = !target.isEmpty && comparisons?.add(row) === true;
          if (dryRun && liveBefore < SHOWN_MAX) {
            const text = rowText({ ...row, contents: unexpiredOf(row, clock.now()) });
            await progress.print(() => output.note(text));
          }
        }
      } catch (error) {
        await (check.live > liveBefore ? refuseLive : refuse)(entry, error);
        if (error instanceof BucketConflict || error instanceof TemporaryFileError) break;
      }
      if (isFull) await compare();
      progress.row(entry);
    }
    await compare();
    for (const conflict of existing?.conflicts() ?? []) await refuseLive(conflict, conflict.error);
  } catch (error) {
    throw shell.signal.aborted ? shell.signal.reason : error;
  } finally {
    progress.close();
    await errors.end();
  }
  if (client === undefined)
    await output.note("no node responded, so the rows are not compared with existing keys");
  const isRejected = tally.refused > 0 && input.kind !== "stream";
  if (!isRejected) {
    tally.imported = check.live - unfit - (existing?.kept ?? 0);
    tally.expired = check.expired;
  }
  return { tally, check, existing, occupied: existing?.occupied, isRejected, rowsPerSecond: 0 };
}
