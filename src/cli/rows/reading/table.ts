import type { Info } from "csv-parse";
import { utf8Text } from "../../../core/encoding/bytes.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { LINE_BYTES_MAX } from "../lines.ts";
import { columnsOf, effectNotes, fieldsIn, withIgnoredBlank, type Columns } from "./columns.ts";
import { ANSI, textOfAny } from "./encoding.ts";
import type { Entry } from "./entry.ts";
import type { Fields } from "../row.ts";
import type { Choice, Reading } from "./reading.ts";
import { through } from "./decompress.ts";

const DELIMITERS = [",", ";", "\t", "|"];
const SPACE = 0x20;
const QUOTE = 0x22;

interface TableOptions extends Pick<Choice, "columns" | "keyColumn" | "valueColumn"> {
  readonly delimiter: string;
  /** The first line of the file. */
  readonly header: string;
  readonly keysOnly: boolean;
}

/** The most frequent delimiter in the header, ignoring quoted text. */
export function delimiterOf(header: string): string {
  const bare = withoutQuoted(header);
  const counts = DELIMITERS.map((delimiter) => bare.split(delimiter).length);
  return DELIMITERS[counts.indexOf(Math.max(...counts))] ?? ",";
}

/** The rows of a CSV file, whose first row names the columns unless `--columns` does. */
export async function* tableRows(reading: Reading, options: TableOptions): AsyncGenerator<Entry> {
  const { delimiter } = options;
  const { parse } = await import("csv-parse");
  const trim = isPadded(options);
  if (trim)
    reading.onNote("the header has spaces after its delimiters, so unquoted cells were trimmed");
  const lines = new LineCounter();
  const isTsv = delimiter === "\t";
  const parser = parse({
    delimiter,
    ltrim: trim,
    // The parser's own rtrim works only on strings.
    cast: trim && ((cell, { quoting }) => (quoting ? cell : trimEnd(Buffer.from(cell)))),
    // Bytes, because a file from Windows may turn out not to be UTF-8 at any row.
    // With `raw`, the parser's errors need an encoding, and latin1 keeps every byte.
    encoding: isTsv ? "latin1" : null,
    info: true,
    // Lines are counted here, because an error discards the records that the stream has buffered.
    on_record: (input) => {
      const { record: cells, info, raw } = input as unknown as Parsed;
      const record = cells.map((it) => (typeof it === "string" ? Buffer.from(it, "latin1") : it));
      const line = lines.begin(record, info);
      if (raw !== undefined && record.some((cell) => isBadlyClosed(cell, raw))) {
        throw rowError(line, BADLY_CLOSED);
      }
      return Object.assign(input, { record, line });
    },
    raw: isTsv,
    max_record_size: LINE_BYTES_MAX,
    record_delimiter: ["\r\n", "\n", "\r"],
    relax_column_count: true,
    // Most programs that write TSV quote nothing, so a quote inside an unquoted field is data.
    relax_quotes: isTsv,
    skip_empty_lines: true,
  });
  let header = options.columns && headerOf(options.columns, reading, options);
  let repeats = 0;
  try {
    for await (const { record, line } of through<NumberedRecord>(reading.chunks, parser)) {
      const where = `line ${line}`;
      const cells = record.map((cell) => textOf(cell, where, reading));
      while (cells.at(-1) === "" && cells.length > (header?.names.length ?? 0)) cells.pop();
      if (cells.every((cell) => cell.trim() === "")) continue;
      if (header === undefined) {
        // Excel may declare the delimiter on a line of its own.
        if (/^sep=$/i.test(cells.join(""))) continue;
        const names = cells.map((cell) => cell.trim());
        header = headerOf(names, reading, options);
        continue;
      }
      if (isRepeat(cells, header) && (repeats += 1) === 1) {
        reading.onNote(
          `${where} repeats the header, as in concatenated files, and is read as a row: remove it, or read the files one by one`,
        );
      }
      if (!trim && cells.some((cell) => cell.startsWith(" ") || cell.endsWith(" "))) {
        reading.onNote("some cells begin or end with a space, which was kept");
      }
      const known = header;
      yield {
        where,
        end: reading.read(),
        fields: () => rowOf(cells, known),
      };
    }
  } catch (error) {
    throw quoteError(error, lines) ?? error;
  }
  if (repeats > 1) reading.onNote(`${repeats} rows repeat the header`);
}

interface Header {
  readonly names: readonly string[];
  /** The names with their positions, without the ignored columns. */
  readonly kept: readonly (readonly [number, string])[];
  readonly foldedNames: ReadonlySet<string>;
  readonly columns: Columns;
}

function headerOf(names: readonly string[], reading: Reading, options: TableOptions): Header {
  const usable = withIgnoredBlank(names, reading.ignored);
  const columns = columnsOf(usable, options);
  for (const note of effectNotes(usable, columns, options)) reading.onNote(note);
  const kept = [...names.entries()].filter(([at, name]) => usable[at] === name);
  return { names, kept, foldedNames: new Set(names.map(folded)), columns };
}

/** The header of another file may differ in order and case. */
function isRepeat(cells: readonly string[], { foldedNames }: Header): boolean {
  return (
    cells.every((cell) => foldedNames.has(folded(cell))) &&
    new Set(cells.map(folded)).size === foldedNames.size
  );
}

/** `trim` also removes a byte order mark. */
function folded(name: string): string {
  return name.trim().toLowerCase();
}

/** In RFC 4180 spaces are data. A header such as `key, value` shows that this file's author meant them as padding. */
function isPadded({ header, delimiter, columns }: TableOptions): boolean {
  // Trimming would swallow a delimiter that is itself white space.
  if (columns !== undefined || delimiter.trim() === "") return false;
  const names = withoutQuoted(header)
    .split(delimiter)
    .slice(1)
    .filter((name) => name !== "");
  return names.length > 0 && names.every((name) => name.startsWith(" "));
}

function trimEnd(cell: Buffer): Buffer {
  return cell.subarray(0, cell.findLastIndex((byte) => byte !== SPACE) + 1);
}

function withoutQuoted(header: string): string {
  return header.replaceAll(/"[^"]*"/g, '""');
}

interface NumberedRecord {
  readonly record: readonly Buffer[];
  readonly line: number;
}

interface Parsed {
  readonly record: readonly (Buffer | string)[];
  readonly info: Info;
  readonly raw?: string;
}

/**
 * With `relax_quotes`, any later quote ends a quoted field, which could swallow rows. The parser then puts the opening
 * quote back, so the cell begins with a quote that was not doubled in the file.
 */
function isBadlyClosed(cell: Buffer, raw: string): boolean {
  if (cell[0] !== QUOTE) return false;
  const quoted = `"${cell.toString("latin1").replaceAll('"', '""')}"`;
  return !raw.includes(quoted);
}

function rowOf(cells: readonly string[], { names, kept, columns }: Header): Fields {
  if (cells.length > names.length) {
    const detail = `there are ${cells.length} columns, but only ${names.length} have a name`;
    throw new CliError(EXIT.usage, `${detail}; a text with the delimiter in it needs quotes`);
  }
  const asJson = () =>
    JSON.stringify(Object.fromEntries(kept.map(([at, name]) => [name, cells[at] ?? ""])));
  const fields = new Map(fieldsIn(columns, cells, asJson));
  for (const [name, cell] of fields) {
    const other = fields.get(name.endsWith("64") ? name.slice(0, -2) : `${name}64`) ?? "";
    const isContent = /^(?:key|value)/.test(name);
    // An empty cell is an empty key or value; in any other column it means that the field is absent.
    if (cell === undefined || (cell === "" && (!isContent || other !== ""))) fields.delete(name);
  }
  return fields;
}

function textOf(cell: Buffer, where: string, reading: Reading): string {
  const read = reading.isDeclared ? { text: utf8Text(cell), isAnsi: false } : textOfAny(cell);
  if (read?.text !== undefined) {
    if (read.isAnsi) reading.onAnsi(where);
    return read.text;
  }
  // Stop the import: skipping only the non-ASCII rows would store an arbitrary part of the file.
  throw new CliError(
    EXIT.usage,
    `${where} is not UTF-8: specify the encoding, usually --encoding ${ANSI} for a file from Windows`,
  );
}

/** Corrects line numbers: the parser counts a CRLF within quotes twice. */
class LineCounter {
  #double = 0;
  /** The lines of all records so far, without the empty lines between them. */
  #filled = 0;

  /** @returns the line on which the unfinished record begins */
  next(emptyLines: number): number {
    return this.#filled + emptyLines + 1;
  }

  /** @returns the line on which the record begins */
  begin(record: readonly Buffer[], { lines }: Info): number {
    let within = 0;
    for (const cell of record) {
      const ends = cell.includes(10) || cell.includes(13) ? cell.toString("latin1") : "";
      within += ends.split(/\r\n|\n|\r/).length - 1;
      this.#double += ends.split("\r\n").length - 1;
    }
    this.#filled += within + 1;
    return lines - this.#double - within;
  }
}

const BADLY_CLOSED = "a quote is not closed, or a quote within a quoted field is not doubled";
const QUOTE_ERRORS: Readonly<Record<string, string>> = {
  INVALID_OPENING_QUOTE:
    "a quote appears in an unquoted field; quote the field and double the quotes within it",
  CSV_INVALID_CLOSING_QUOTE: BADLY_CLOSED,
  CSV_QUOTE_NOT_CLOSED: "a quote is not closed",
  CSV_MAX_RECORD_SIZE: `a quote is not closed, or the row is longer than ${LINE_BYTES_MAX} bytes`,
};

/** Rewords quoting errors, whose messages include raw bytes. They are fatal: nothing after an unclosed quote can be trusted. */
function quoteError(error: unknown, lines: LineCounter): CliError | undefined {
  if (!(error instanceof Error && "code" in error && "empty_lines" in error)) return undefined;
  const problem = QUOTE_ERRORS[String(error.code)];
  return problem === undefined
    ? undefined
    : rowError(lines.next(Number(error.empty_lines)), problem);
}

function rowError(line: number, problem: string): CliError {
  return new CliError(EXIT.usage, `in the row that begins on line ${line}, ${problem}`);
}
