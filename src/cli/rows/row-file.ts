import type { Shell } from "../shell.ts";
import { compressionOf, decompressed } from "./reading/decompress.ts";
import { inUtf8, markedEncoding } from "./reading/encoding.ts";
import type { Entry } from "./reading/entry.ts";
import { formatOf, type Format } from "./reading/format.ts";
import { IgnoredColumns } from "./reading/ignored-columns.ts";
import { etcdRows, jsonRows } from "./reading/json-rows.ts";
import { Peeked } from "./reading/peeked.ts";
import type { Choice, Reading } from "./reading/reading.ts";
import { isPadded, tableRows } from "./reading/table.ts";
import { nameOf, rejectUnsupportedFile } from "./reading/unsupported-files.ts";
import { malformed } from "./row.ts";
import { openSource, type Source } from "./source.ts";

/** A file of rows, in any supported format. */
export interface RowFile extends Pick<Source, "bytes" | "version">, AsyncDisposable {
  readonly entries: AsyncGenerator<Entry>;
  /** The detected format, in words; undefined for plain JSON. */
  readonly readAs: string | undefined;
  readonly isEmpty: boolean;
  readonly isJson: boolean;
}

interface Options extends Pick<Reading, "keysOnly" | "onNote"> {
  readonly choice: Choice;
  readonly shell: Shell;
}

const ENCODING_ADVICE =
  "Name the file's encoding, usually --encoding windows-1252 if it is from Windows. Binary data belongs in key64 or value64, as base64.";

/**
 * `-` is stdin.
 * @throws CliError when the file cannot be read, or holds no rows
 */
export async function openRowFile(file: string, options: Options): Promise<RowFile> {
  const { choice, keysOnly, onNote, shell } = options;
  const ignored = ignoredOf(choice);
  await using stack = new AsyncDisposableStack();
  const source = stack.use(await openSource(file, shell));
  let peeked = new Peeked(source.chunks);
  const compression = await compressionOf(peeked);
  if (compression !== undefined) peeked = new Peeked(decompressed(peeked, compression));
  const encoding = (await markedEncoding(peeked)) ?? choice.encoding;
  await rejectUnsupportedFile(peeked, { file, hasEncoding: encoding !== undefined });
  const chunks = new Peeked(
    inUtf8(peeked, { encoding: encoding ?? "utf-8", advice: ENCODING_ADVICE }),
  );
  const { delimiter, columns, quotes, padRows } = choice;
  const format = await formatOf(chunks, (delimiter ?? columns ?? quotes ?? padRows) !== undefined);
  const reading = { ...choice, chunks, read: source.read, keysOnly, ignored, onNote };
  const { entries, name } = readerOf(format, reading);
  const detected = [name, compression?.name, encoding].filter((it) => it && it !== "utf-8");
  const owned = stack.move();
  return {
    bytes: source.bytes,
    version: source.version,
    entries,
    readAs:
      detected.length === 0 ? undefined : `${nameOf(file)} was read as ${detected.join(", ")}`,
    isEmpty: format.kind === "empty",
    isJson: format.kind === "json",
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

function chosenColumns({ keyColumn, valueColumn, ttlColumn, expiresColumn }: Choice): string[] {
  return [keyColumn, valueColumn, ttlColumn, expiresColumn].filter((name) => name !== undefined);
}

function ignoredOf(choice: Choice): IgnoredColumns {
  const chosen = chosenColumns(choice).map((name) => name.toLowerCase());
  const both = choice.ignoreColumn?.find((name) => chosen.includes(name.toLowerCase()));
  if (both === undefined) return new IgnoredColumns(choice.ignoreColumn);
  throw malformed(`the column '${both}' is both chosen and ignored`);
}

function readerOf(
  format: Format,
  reading: Reading,
): { readonly entries: AsyncGenerator<Entry>; readonly name?: string } {
  switch (format.kind) {
    case "empty":
    case "json":
      return { entries: jsonRows(reading) };
    case "etcd":
      if (chosenColumns(reading).length > 0 || reading.ignoreColumn !== undefined)
        throw malformed(
          "an etcd export has no columns to choose from: omit the options that name one",
        );
      return { entries: etcdRows(reading), name: "keys of etcdctl" };
    case "table": {
      const { delimiter = format.delimiter, quotes, columns } = reading;
      const trim = columns === undefined && isPadded(format.header, delimiter);
      const name = delimiter === "\t" ? "a table with tabs (TSV)" : `CSV with '${delimiter}'`;
      return {
        entries: tableRows(reading, { delimiter, quotes, trim }),
        name: trim ? `${name}, with cells trimmed like the header's` : name,
      };
    }
  }
}
