import type { Shell } from "../shell.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Entry } from "./reading/entry.ts";
import { columnsOf, effectNotes, fieldsIn } from "./reading/columns.ts";
import { consulReading } from "./reading/consul.ts";
import { inUtf8, isEncoding, isUtf8, markedEncoding } from "./reading/encoding.ts";
import { nameOf, rejectUnsupportedFile } from "./reading/unsupported-files.ts";
import { formatOf, type Format } from "./reading/format.ts";
import { IgnoredColumns } from "./reading/ignored-columns.ts";
import { etcdRows, jsonLines, jsonObjects } from "./reading/json-rows.ts";
import { Peeked } from "./reading/peeked.ts";
import type { Choice, Reading } from "./reading/reading.ts";
import { tableRows } from "./reading/table.ts";
import { compressionOf, decompressed } from "./reading/decompress.ts";
import { openSource } from "./source.ts";

/** A file of rows, in any supported format. */
export interface RowFile extends AsyncDisposable {
  /** undefined: it is a stream, whose length is not known. */
  readonly bytes: number | undefined;
  readonly entries: AsyncGenerator<Entry>;
  /** The detected format, in words; undefined for kv's own format. */
  readonly readAs: string | undefined;
  readonly isEmpty: boolean;
}

interface Options {
  readonly choice: Choice;
  /** Only the keys are needed, so other columns are ignored. */
  readonly keysOnly: boolean;
  readonly shell: Shell;
  readonly onNote: (text: string) => void;
}

/**
 * `-` is stdin.
 * @throws CliError when the file cannot be read, or holds no rows
 */
export async function openRowFile(file: string, options: Options): Promise<RowFile> {
  const { choice, keysOnly, shell } = options;
  const onNote = withoutRepeats(options.onNote);
  if (choice.encoding !== undefined && !(await isEncoding(choice.encoding))) {
    throw new CliError(
      EXIT.usage,
      `'${choice.encoding}' is not a supported encoding; give --encoding a name such as utf-8 or windows-1252`,
    );
  }
  const ignored = ignoredOf(choice);
  const source = await openSource(file, shell);
  try {
    let peeked = new Peeked(source.chunks);
    const compression = await compressionOf(peeked);
    if (compression !== undefined) peeked = new Peeked(decompressed(peeked, compression));
    await rejectUnsupportedFile(peeked, file);
    const encoding = choice.encoding ?? (await markedEncoding(peeked)) ?? "";
    if (encoding !== "") peeked = new Peeked(inUtf8(peeked, encoding));
    const pick = pickOf({ ...options, onNote });
    let format = await formatOf(peeked);
    if (format.kind === "consul" && pick !== undefined) {
      onNote(
        "this looks like a Consul export: its base64 is decoded only without --key-column and --value-column",
      );
      format = format.layout;
    }
    let isAnsi = false;
    const reading: Reading = {
      chunks: peeked,
      read: source.read,
      isDeclared: encoding !== "",
      onNote,
      onAnsi(where) {
        if (!isAnsi)
          onNote(`${where} is not UTF-8, and was read as windows-1252; --encoding overrides this`);
        isAnsi = true;
      },
      ignored,
      pick,
    };
    if (format.kind === "etcd" && (pick ?? choice.ignoreColumn) !== undefined) {
      throw new CliError(
        EXIT.usage,
        "an etcd export has no columns to choose from: omit --key-column, --value-column and --ignore-column",
      );
    }
    const name = nameOfFormat(format, choice);
    const parts = [name, compression?.name, isUtf8(encoding) ? undefined : encoding];
    const detected = parts.filter((part) => part !== undefined && part !== "");
    const entries = entriesOf(format, reading, { ...choice, keysOnly });
    return {
      bytes: source.bytes,
      entries: choice.ignoreColumn === undefined ? entries : checkingIgnored(entries, reading),
      readAs:
        detected.length === 0 ? undefined : `${nameOf(file)} was read as ${detected.join(", ")}`,
      isEmpty: format.kind === "empty",
      [Symbol.asyncDispose]: () => source[Symbol.asyncDispose](),
    };
  } catch (error) {
    await source[Symbol.asyncDispose]();
    throw error;
  }
}

function ignoredOf({ ignoreColumn, keyColumn, valueColumn }: Choice): IgnoredColumns {
  const chosen = [keyColumn?.toLowerCase(), valueColumn?.toLowerCase()];
  const both = ignoreColumn?.find((name) => chosen.includes(name.toLowerCase()));
  if (both === undefined) return new IgnoredColumns(ignoreColumn);
  throw new CliError(EXIT.usage, `the column '${both}' is both chosen and ignored`);
}

/** JSON has no header, so a misspelt field shows only at the end. */
async function* checkingIgnored(
  entries: AsyncGenerator<Entry>,
  { ignored, onNote }: Reading,
): AsyncGenerator<Entry> {
  yield* entries;
  for (const name of ignored.unmatched) onNote(`no row has a field '${name}' to ignore`);
}

function withoutRepeats(onNote: Options["onNote"]): Options["onNote"] {
  const shown = new Set<string>();
  return (text) => {
    if (!shown.has(text)) onNote(text);
    shown.add(text);
  };
}

function entriesOf(
  format: Format,
  reading: Reading,
  options: Choice & { readonly keysOnly: boolean },
): AsyncGenerator<Entry> {
  const { delimiter, columns } = options;
  if (format.kind === "table" || delimiter !== undefined || columns !== undefined) {
    const found = format.kind === "table" ? format.delimiter : ",";
    const header = format.kind === "table" ? format.header : "";
    return tableRows(reading, { ...options, header, delimiter: delimiter ?? found });
  }
  switch (format.kind) {
    case "empty":
    case "lines":
      return jsonLines(reading);
    case "objects":
      return jsonObjects(reading, 0);
    case "list":
      return jsonObjects(reading, format.before);
    case "consul":
      return entriesOf(format.layout, consulReading(reading), options);
    case "etcd":
      return etcdRows(reading, format.before);
  }
}

function nameOfFormat(format: Format, { delimiter, columns }: Choice): string | undefined {
  if (format.kind === "table" || delimiter !== undefined || columns !== undefined) {
    const found = delimiter ?? (format.kind === "table" ? format.delimiter : ",");
    return found === "\t" ? "a table with tabs (TSV)" : `CSV with '${found}'`;
  }
  return {
    empty: undefined,
    lines: undefined,
    objects: "JSON",
    list: "a JSON list",
    consul: "a Consul export",
    etcd: "keys of etcdctl",
  }[format.kind];
}

/** Applies `--key-column` and `--value-column` to JSON objects. */
function pickOf({
  choice: { keyColumn, valueColumn },
  keysOnly,
  onNote,
}: Options): Reading["pick"] {
  if (keyColumn === undefined && valueColumn === undefined) return undefined;
  return (fields, text) => {
    const names = [...fields.keys()];
    const columns = columnsOf(names, { keyColumn, valueColumn, keysOnly });
    for (const note of effectNotes(names, columns, { keysOnly })) onNote(note);
    return fieldsIn(columns, [...fields.values()], text);
  };
}
