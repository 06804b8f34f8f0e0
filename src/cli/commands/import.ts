import type { Command } from "commander";
import { CliError } from "../exit-code.ts";
import {
  addBucketOptions,
  addWriteOptions,
  concurrencyOption,
  type WriteFlags,
} from "../key-options.ts";
import { errorLine, type Output, type Terminal } from "../output/output.ts";
import type { KvCommand } from "../kv-command.ts";
import { addReadingOptions, choiceOf } from "../rows/reading/reading-options.ts";
import { bulkTimeout, isBucketTyped } from "../settings/apply.ts";
import { exitCodeAfter, importRows, type ImportTally } from "../rows/import-rows.ts";
import { LeadingSlashWarning } from "../rows/leading-slash-warning.ts";
import { Progress } from "../rows/progress.ts";
import { nameOf } from "../rows/reading/unsupported-files.ts";
import type { Choice } from "../rows/reading/reading.ts";
import { RowBuckets } from "../rows/row-buckets.ts";
import { ROW_TIMEOUT_MS, RowClient } from "../rows/row-client.ts";
import { RowErrors } from "../rows/row-errors.ts";
import { openRowFile } from "../rows/row-file.ts";
import { RowWriter, unexpiredOf, type BucketRow, type RowResult } from "../rows/row-writer.ts";
import type { Shell } from "../shell.ts";
import type { Concurrency } from "../rows/concurrency.ts";
import { NodeClock } from "../rows/node-clock.ts";
import { rowText } from "../rows/row.ts";

/** Enough rows to show whether the file was parsed as intended. */
const SHOWN_MAX = 3;

interface ImportFlags extends WriteFlags, Choice {
  readonly concurrency: Concurrency;
  readonly dryRun?: boolean;
  readonly includeLeases?: boolean;
}

export function addImport(program: KvCommand, shell: Shell): void {
  const command = program
    .command("import")
    .argument("<FILE>", "file of rows, - for stdin")
    .summary("store the rows of a file")
    .description(DESCRIPTION);
  addReadingOptions(command.option("--dry-run", "store nothing; show the first rows")).option(
    "--value-column <NAME>",
    "column, or field of JSON objects, that is the value (default: value; with --key-column, the whole row)",
  );
  addWriteOptions(addBucketOptions(command))
    .option("--include-leases", "also overwrite held locks and other leases")
    .addOption(concurrencyOption("rows written"))
    .examples(
      "kv import cities.jsonl",
      "kv import orders.jsonl -b orders-copy     # wherever it was exported from",
      "kv import people.csv --key-column id      # each value is a whole row, as a JSON object",
      "kv import people.csv --key-column id --value-column name --dry-run",
      "etcdctl get --prefix '' -w json | kv import -",
    );
  command.run((output, file: string, _flags: unknown, self: Command) =>
    importFrom(file, self, { output, shell }),
  );
}

const DESCRIPTION = `Stores every row of a file, and overwrites what those keys hold. A row is one
line of JSON:
  {"key": "a", "value": "text"}
  {"key64": "AP8", "value64": "iVBORw0=", "contentType": "image/png"}
  {"bucket": "carts", "key": "c", "siblings": [{"value": "a"}, {"value": null}]}
key64 and value64 are base64, and a null sibling is a delete. A row may also
have contentEncoding, and expiresAt or ttl (seconds). -b overrides its bucket.

It also reads CSV with the header key,value, JSON arrays, and the output of
etcdctl get -w json or consul kv export, also compressed with gzip or zstd.
A column with the name of a field above acts as that field: see --ignore-column.

Rejected rows are skipped and reported, and the exit code is then not 0. You can
repeat an import.`;

async function importFrom(
  file: string,
  command: Command,
  { output, shell }: Terminal,
): Promise<number> {
  const flags = command.optsWithGlobals<ImportFlags>();
  const { bucket, concurrency, dryRun = false } = flags;
  const { signal } = shell;
  const buckets = new RowBuckets({ bucket, isTyped: isBucketTyped(command) });
  let bar: Progress | undefined;
  const note = (text: string) => output.note(text);
  const onNote = (text: string) => void (bar?.print(() => note(text)) ?? note(text));
  const choice = choiceOf(flags);
  await using rows = await openRowFile(file, { choice, keysOnly: false, shell, onNote });
  if (rows.isEmpty) await output.warn(emptyWarning(file));
  if (rows.readAs !== undefined) await output.note(rows.readAs);
  await using client = dryRun ? undefined : await RowClient.open(flags, { concurrency, signal });
  const quiet = flags.quiet === true || dryRun;
  const progress = await Progress.open({ bytes: rows.bytes, verb: "import", quiet }, shell);
  bar = progress;
  const errors = new RowErrors(output, progress);
  const { w, durability, includeLeases } = flags;
  const timeoutMs = bulkTimeout(command, ROW_TIMEOUT_MS);
  const writer =
    client === undefined
      ? new DryWriter(note)
      : new RowWriter(client, { w, durability, includeLeases, timeoutMs });
  const slashes = new LeadingSlashWarning();
  let expiring = 0;
  const write = async (row: BucketRow): Promise<RowResult> => {
    slashes.add(row.bucket, row.key);
    const result = await writer.write(row);
    if (!result.expired && hasExpiry(row)) expiring += 1;
    return result;
  };
  const tally = await importRows(
    rows.entries,
    { write },
    {
      buckets,
      concurrency,
      signal,
      onDone: (entry) => progress.row(entry),
      onRefused: (entry, error) => errors.report(entry, error),
    },
  );
  progress.close();
  await errors.end();
  // Not even the first row could be read, so this is probably the wrong file.
  if (tally.stopped instanceof CliError && isUntouched(tally)) throw tally.stopped;
  await report(output, tally, { dryRun, expiring, rowsPerSecond: progress.rowsPerSecond() });
  if (!dryRun && tally.imported > 0) await slashes.print(flags, output, signal);
  return exitCodeAfter(tally);
}

/** Not an error: an export of no keys has 0 bytes if it was written to stdout, or by release 0.1.0. */
function emptyWarning(file: string): string {
  return `${nameOf(file)} is empty, so there is nothing to import; if you expected rows, check the command that wrote it`;
}

function hasExpiry({ contents }: BucketRow): boolean {
  return contents.some(({ expiresAt, ttlSeconds }) => (expiresAt ?? ttlSeconds) !== undefined);
}

interface Summary {
  readonly dryRun: boolean;
  /** The imported rows to which the file gives an expiry. */
  readonly expiring: number;
  readonly rowsPerSecond: number;
}

async function report(
  output: Output,
  tally: ImportTally,
  { dryRun, expiring, rowsPerSecond }: Summary,
): Promise<void> {
  const { imported, retried, expired, refused, inDoubt, stopped } = tally;
  if (stopped !== undefined) {
    const cut = inDoubt > 0 ? `rows in flight (${inDoubt}) may or may not be stored, ` : "";
    await output.warn(
      `stopped before the end: ${errorLine(stopped)}; ${cut}the remaining rows were not tried`,
    );
  }
  if (stopped instanceof CliError && stopped.advice !== undefined)
    await output.note(stopped.advice);
  if (expiring > 0) await output.note(`rows that will expire: ${expiring} of ${imported}`);
  const extra = expiring > 0 ? { expiring } : {};
  const complete = stopped === undefined;
  const over = expired > 0 ? `, expired ${expired}` : "";
  if (dryRun) {
    if (output.forPrograms)
      await output.json({ dryRun, rows: imported, expired, ...extra, refused, complete });
    else await output.data(`would import ${imported}, refused ${refused}${over}\n`);
    return;
  }
  if (output.forPrograms) {
    await output.json({ imported, retried, refused, expired, ...extra, rowsPerSecond, complete });
    return;
  }
  const counts = `imported ${imported}, retried ${retried}, refused ${refused}${over}`;
  await output.data(`${counts}, ${rowsPerSecond} rows/s\n`);
}

function isUntouched({ imported, expired, refused, inDoubt }: ImportTally): boolean {
  return imported + expired + refused + inDoubt === 0;
}

/** Stores nothing, and shows what the first rows would store. */
class DryWriter {
  readonly #show: (text: string) => Promise<void>;
  /** The local clock, because a dry run contacts no node. */
  readonly #clock = new NodeClock(undefined);
  #shown = 0;

  constructor(show: (text: string) => Promise<void>) {
    this.#show = show;
  }

  async write(row: BucketRow): Promise<RowResult> {
    const expired = unexpiredOf(row, this.#clock.now()).length === 0;
    this.#shown += 1;
    if (this.#shown <= SHOWN_MAX) await this.#show(rowText(row));
    return { retried: false, expired };
  }
}
