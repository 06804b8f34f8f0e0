import { Option, type Command } from "commander";
import type { QuorumChoice } from "../../client/calls/call-options.ts";
import { CliError, EXIT, exitCodeOf, exitCodeOfAll } from "../exit-code.ts";
import {
  addBucketOptions,
  addReadQuorum,
  concurrencyOption,
  givenOnce,
  wordBytes,
  type KeyFlags,
} from "../key-options.ts";
import { errorLine, type Terminal } from "../output/output.ts";
import { addReadingOptions, givenFileOption } from "../rows/reading/reading-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { bulkTimeout, isBucketTyped } from "../settings/apply.ts";
import { openClient } from "../open-client.ts";
import { compressorFor } from "../rows/export-format.ts";
import { exportRows, type ExportTally } from "../rows/export-rows.ts";
import { listedKeys } from "../rows/listed-keys.ts";
import { OlderExport } from "../rows/older-export.ts";
import { Progress } from "../rows/progress.ts";
import { RowBuckets } from "../rows/row-buckets.ts";
import { RETRY_OPTIONS, ROW_TIMEOUT_MS, RowClient } from "../rows/row-client.ts";
import { RowErrors } from "../rows/row-errors.ts";
import { openRowFile, type RowFile } from "../rows/row-file.ts";
import { rowText } from "../rows/row.ts";
import type { Choice } from "../rows/reading/reading.ts";
import { openSink, type Sink } from "../rows/sink.ts";
import type { Shell } from "../shell.ts";
import type { Concurrency } from "../rows/concurrency.ts";

interface ExportFlags extends KeyFlags, Choice {
  readonly keys?: string;
  readonly prefix?: string;
  readonly overwrite?: boolean;
  readonly includeLeases?: boolean;
  readonly r?: QuorumChoice;
  readonly concurrency: Concurrency;
}

export function addExport(program: KvCommand, shell: Shell): void {
  const command = program
    .command("export")
    .argument("<FILE>", "JSON Lines file to write, compressed if named .gz or .zst; - for stdout")
    .summary("write the keys of a bucket, with their values, to a file")
    .description(DESCRIPTION)
    .addOption(
      new Option("--prefix <TEXT>", "export only keys that begin with this text")
        .argParser(givenOnce)
        .conflicts("keys"),
    )
    .option("--keys <FILE>", "export only the keys in this file, - for stdin")
    .option("--overwrite", "replace FILE even if that loses rows")
    .option("--include-leases", "also export held locks and other leases");
  addReadQuorum(addBucketOptions(addReadingOptions(command)))
    .addOption(concurrencyOption("keys of --keys read"))
    .examples(
      "kv export carts.jsonl.gz -b carts",
      "kv export user-42.jsonl --prefix user/42/",
      "kv ls --start a --end n -o jsonl > keys.jsonl && kv export copy.jsonl --keys keys.jsonl",
      "kv export copy.jsonl --keys cities.jsonl",
      'printf \'{"key":"greeting"}\' | kv export - --keys -',
    );
  command.run((output, file: string, _flags: unknown, self: Command) =>
    exportTo(file, self, { output, shell }),
  );
}

const DESCRIPTION = `Writes keys with their values as JSON Lines for kv import, to a file that only
you can read. It is not a snapshot. --keys takes the output of kv ls -o jsonl,
or any file that kv import reads.

If a key cannot be read, the export fails and leaves FILE.part. So it does, with
exit code 4, if FILE exists and has over twice as many unexpired rows, or a key
that still has a value but was not listed.`;

/** A listing brings its values, so a window of rows would only hold them in memory. */
const ONE_AT_A_TIME: Concurrency = { base: 1, max: 1 };

async function exportTo(
  file: string,
  command: Command,
  { output, shell }: Terminal,
): Promise<number> {
  const flags = command.optsWithGlobals<ExportFlags>();
  const { r, concurrency, includeLeases, quiet } = flags;
  const { signal } = shell;
  const buckets = new RowBuckets({ bucket: flags.bucket, isTyped: isBucketTyped(command) });
  const timeoutMs = bulkTimeout(command, ROW_TIMEOUT_MS);
  const compressor = compressorFor(file);
  await using keys = await keysOf(flags, timeoutMs, { output, shell });
  const { bytes, entries } = keys;
  await using client = await RowClient.open(flags, { concurrency, signal });
  // Only a file of keys can have been listed before this command began.
  const listedMs = (flags.keys ?? "-") === "-" ? client.now() : undefined;
  const older = flags.overwrite === true ? undefined : await OlderExport.at(file);
  if (file === "-") await output.makePrivate();
  const sink = await openSink(file, shell, { compressor });
  // Rows on the same terminal would garble the progress bar.
  const hidden = quiet === true || (file === "-" && shell.stdout.isTTY === true);
  const progress = await Progress.open({ bytes, verb: "export", quiet: hidden }, shell);
  const errors = new RowErrors(output, progress);
  try {
    const tally = await exportRows(entries, client, {
      buckets,
      includeLeases,
      r,
      timeoutMs,
      concurrency: flags.keys === undefined ? ONE_AT_A_TIME : concurrency,
      signal,
      onRow: (row) => {
        older?.add(row);
        return sink.write(`${rowText(row)}\n`);
      },
      onFailed: (entry, error) => errors.report(entry, error),
      onDone: (entry) => progress.row(entry),
    });
    const { stopped, failed } = tally;
    const checked = { bucket: flags.bucket, concurrency, includeLeases, listedMs, r, timeoutMs };
    const objection = failed > 0 ? undefined : await older?.objection(checked, { client, shell });
    const isCommitted = failed === 0 && objection === undefined;
    // A blank line lets an import distinguish an export of no keys from a file that was never written.
    if (isCommitted && tally.exported === 0 && file !== "-") await sink.write("\n");
    if (isCommitted) await sink.commit();
    else if (tally.exported > 0) await sink.keepPart();
    else await sink.discard();
    progress.close();
    await errors.end();
    if (objection !== undefined) {
      await output.warn(
        `the older file is not replaced, because ${objection}${leftBehind(file, sink, tally)}. Check the cluster, the bucket and the listing; if they are right, add --overwrite`,
      );
      return EXIT.conflict;
    }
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

async function keysOf(
  flags: ExportFlags,
  timeoutMs: number,
  { output, shell }: Terminal,
): Promise<AsyncDisposable & Pick<RowFile, "bytes" | "entries">> {
  if (flags.keys === undefined) {
    if (givenFileOption(flags) !== undefined)
      throw new CliError(EXIT.usage, "the options for reading a file of keys require --keys");
    if (flags.prefix === "")
      throw new CliError(EXIT.usage, "--prefix is empty", "To export the whole bucket, omit it.");
    const prefix = wordBytes(
      flags.prefix ?? "",
      "List the keys with kv ls, and pass them to --keys.",
    );
    const { bucket, r } = flags;
    const client = await openClient(flags, RETRY_OPTIONS);
    const entries = listedKeys(client, { bucket, prefix, r, timeoutMs, signal: shell.signal });
    return { bytes: undefined, entries, [Symbol.asyncDispose]: () => client.close() };
  }
  const onNote = (text: string) => void output.note(text);
  const keys = await openRowFile(flags.keys, { choice: flags, keysOnly: true, shell, onNote });
  if (keys.readAs !== undefined) await output.note(keys.readAs);
  if (flags.keys !== "-" || !keys.isEmpty) return keys;
  await keys[Symbol.asyncDispose]();
  throw new CliError(
    EXIT.usage,
    "stdin lists no keys, so the command before the pipe may have failed; nothing was exported",
    "Without --keys, kv export lists the bucket itself, and can tell an empty one from a failure.",
  );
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
