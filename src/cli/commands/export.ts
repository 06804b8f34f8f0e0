import type { Command } from "commander";
import type { QuorumChoice } from "../../client/calls/call-options.ts";
import { exitCodeOf, exitCodeOfAll } from "../exit-code.ts";
import {
  addBucketOptions,
  addReadQuorum,
  concurrencyOption,
  type KeyFlags,
} from "../key-options.ts";
import { errorLine, type Terminal } from "../output/output.ts";
import { addReadingOptions, choiceOf } from "../rows/reading/reading-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { bulkTimeout, isBucketTyped } from "../settings/apply.ts";
import { exportRows, type ExportTally } from "../rows/export-rows.ts";
import { Progress } from "../rows/progress.ts";
import { RowBuckets } from "../rows/row-buckets.ts";
import { ROW_TIMEOUT_MS, RowClient } from "../rows/row-client.ts";
import { RowErrors } from "../rows/row-errors.ts";
import { openRowFile } from "../rows/row-file.ts";
import { rowText } from "../rows/row.ts";
import type { Choice } from "../rows/reading/reading.ts";
import { openSink, type Sink } from "../rows/sink.ts";
import type { Shell } from "../shell.ts";
import type { Concurrency } from "../rows/concurrency.ts";

interface ExportFlags extends KeyFlags, Choice {
  readonly keys: string;
  readonly includeLeases?: boolean;
  readonly r?: QuorumChoice;
  readonly concurrency: Concurrency;
}

export function addExport(program: KvCommand, shell: Shell): void {
  const command = program
    .command("export")
    .argument("<FILE>", "JSON Lines file to write, - for stdout")
    .summary("write the values of listed keys to a file")
    .description(DESCRIPTION)
    .requiredOption("--keys <FILE>", "file of the keys to export, - for stdin")
    .option("--include-leases", "also export held locks and other leases");
  addReadQuorum(addBucketOptions(addReadingOptions(command)))
    .addOption(concurrencyOption("keys read"))
    .examples(
      "kv ls -o jsonl > keys.jsonl && kv export copy.jsonl --keys keys.jsonl",
      "kv export copy.jsonl --keys cities.jsonl",
      'printf \'{"key":"greeting"}\' | kv export - --keys -',
    );
  command.run((output, file: string, _flags: unknown, self: Command) =>
    exportTo(file, self, { output, shell }),
  );
}

const DESCRIPTION = `Writes the keys that --keys lists, with their values, as JSON Lines for kv
import. --keys takes the output of kv ls -o jsonl, or any file that kv import
reads. If a key cannot be read, the export fails and leaves FILE.part.

List the keys into a file first: in a pipe, a listing that failed halfway looks
complete.`;

async function exportTo(
  file: string,
  command: Command,
  { output, shell }: Terminal,
): Promise<number> {
  const flags = command.optsWithGlobals<ExportFlags>();
  const { r, concurrency, includeLeases, quiet } = flags;
  const { signal } = shell;
  const buckets = new RowBuckets({ bucket: flags.bucket, isTyped: isBucketTyped(command) });
  const choice = choiceOf(flags);
  const onNote = (text: string) => void output.note(text);
  await using keys = await openRowFile(flags.keys, { choice, keysOnly: true, shell, onNote });
  const { bytes, entries, readAs } = keys;
  if (readAs !== undefined) await output.note(readAs);
  const warning = formatWarning(file);
  if (warning !== undefined) await output.warn(warning);
  await using client = await RowClient.open(flags, { concurrency, signal });
  const sink = await openSink(file, shell);
  // Rows on the same terminal would garble the progress bar.
  const hidden = quiet === true || (file === "-" && shell.stdout.isTTY === true);
  const progress = await Progress.open({ bytes, verb: "export", quiet: hidden }, shell);
  const errors = new RowErrors(output, progress);
  try {
    const tally = await exportRows(entries, client, {
      buckets,
      includeLeases,
      r,
      timeoutMs: bulkTimeout(command, ROW_TIMEOUT_MS),
      concurrency,
      signal,
      onRow: (row) => sink.write(`${rowText(row)}\n`),
      onFailed: (entry, error) => errors.report(entry, error),
      onDone: (entry) => progress.row(entry),
    });
    const { stopped, failed } = tally;
    // A blank line lets an import distinguish an export of no keys from a file that was never written.
    if (failed === 0 && tally.exported === 0 && file !== "-") await sink.write("\n");
    if (failed === 0) await sink.commit();
    else if (tally.exported > 0) await sink.keepPart();
    else await sink.discard();
    progress.close();
    await errors.end();
    if (tally.leases > 0)
      await output.warn(
        `held locks and other leases are not exported: ${tally.leases}; --include-leases exports them`,
      );
    if (failed > 0) await output.warn(`${unread(tally)}${leftBehind(file, sink, tally)}`);
    if (output.forPrograms && file !== "-") await output.json(tallyJson(tally));
    else await output.note(summaryOf(tally, progress.rowsPerSecond()));
    return stopped === undefined ? exitCodeOfAll(tally.exitCodes) : exitCodeOf(stopped);
  } catch (error) {
    await sink.discard();
    throw signal.aborted ? signal.reason : error;
  } finally {
    progress.close();
  }
}

function formatWarning(file: string): string | undefined {
  const extension = /\.(csv|tsv|xlsx?)$/i.exec(file)?.[1]?.toLowerCase();
  if (extension === undefined) return undefined;
  const filter = `[.key, .value] | ${extension === "tsv" ? "@tsv" : "@csv"}`;
  return `'${file}' gets JSON Lines, despite its name; for a table of text values, export to - and pipe that into: jq -r '${filter}'`;
}

function unread({ stopped, failed }: ExportTally): string {
  if (stopped === undefined) return `keys that could not be read: ${failed}`;
  return `stopped before the end: ${errorLine(stopped)}; the remaining keys were not read`;
}

/** An incomplete file never takes the place of an older copy, which may be complete. */
function leftBehind(file: string, { part }: Sink, { exported }: ExportTally): string {
  if (part === undefined) return "";
  const rows = exported === 0 ? "there are no rows" : `the rows that were read are in '${part}'`;
  return `; '${file}' is unchanged, ${rows}`;
}

function tallyJson({ exported, missing, failed, stopped }: ExportTally) {
  return { exported, missing, failed, complete: stopped === undefined };
}

function summaryOf({ exported, missing, failed }: ExportTally, rowsPerSecond: number): string {
  return `exported ${exported}, missing ${missing}, failed ${failed}, ${rowsPerSecond} rows/s`;
}
