import { CliError, EXIT } from "../../exit-code.ts";
import { shellWord } from "../../output/quoting.ts";
import { ROW_FIELDS, type Fields } from "../row.ts";
import type { IgnoredColumns } from "./ignored-columns.ts";
import type { Choice } from "./reading.ts";

/** What each column is for. */
export type Columns =
  | { readonly kind: "fields"; readonly fields: ReadonlyMap<string, number> }
  /** The value is the row itself, as JSON. */
  | { readonly kind: "whole"; readonly key: number };

interface Wanted extends Pick<Choice, "keyColumn" | "valueColumn"> {
  /** A list of keys may have any other columns beside them. */
  readonly keysOnly: boolean;
}

/** @throws CliError if it is ambiguous which column is the key, or what to do with the others */
export function columnsOf(names: readonly string[], wanted: Wanted): Columns {
  const { keyColumn, valueColumn, keysOnly } = wanted;
  const double = names.find((name, at) => name !== "" && names.indexOf(name) !== at);
  if (double !== undefined) throw unclear(`two columns are called '${double}'`);
  const named = new Map<string, number>();
  if (keyColumn !== undefined) named.set("key", indexOf(names, keyColumn));
  if (valueColumn !== undefined) named.set("value", indexOf(names, valueColumn));
  const typed = new Set(named.values());
  for (const [at, name] of names.entries()) {
    const field = ROW_FIELDS.find((one) => plain(one) === plain(name));
    const isTaken = field === undefined || named.has(field.replace(/64$/, "")) || typed.has(at);
    if (!isTaken) named.set(field, at);
  }
  const key = named.get("key");
  if (key === undefined && !named.has("key64")) {
    throw unclear(`no column is called 'key', but there are: ${listed(names)}`, KEY_ADVICE);
  }
  const used = new Set(named.values());
  const others = names.filter((name, at) => name !== "" && !used.has(at));
  const isClear = named.has("value") || named.has("value64");
  if (keysOnly || valueColumn !== undefined || (isClear && others.length === 0)) {
    return { kind: "fields", fields: named };
  }
  if (keyColumn !== undefined && key !== undefined) return { kind: "whole", key };
  const what = isClear
    ? `besides key and value there are: ${listed(others)}`
    : "no column is called 'value'";
  throw unclear(what, VALUE_ADVICE);
}

/** What a column with such a name does to each row. */
const EFFECTS: Readonly<Record<string, string>> = {
  bucket: "selects each key's bucket, unless -b is given",
  contentType: "sets each value's content type",
  contentEncoding: "sets each value's content encoding",
  expiresAt: "sets the time at which each key expires",
  ttl: "makes each key expire after that many seconds",
};

/** A table may have a column such as `TTL` for purposes of its own, so the user must learn that it is obeyed. */
export function effectNotes(
  names: readonly string[],
  columns: Columns,
  { keysOnly }: Pick<Wanted, "keysOnly">,
): readonly string[] {
  if (columns.kind === "whole") return [];
  return [...columns.fields].flatMap(([field, at]) => {
    const [name = "", effect] = [names[at], EFFECTS[field]];
    if (effect === undefined || (keysOnly && field !== "bucket")) return [];
    return [`the column '${name}' ${effect}; --ignore-column ${shellWord(name)} ignores it`];
  });
}

/**
 * Columns without a name are not used.
 * @throws CliError if a column to ignore does not exist
 */
export function withIgnoredBlank(
  names: readonly string[],
  ignored: IgnoredColumns,
): readonly string[] {
  const left = names.map((name) => (ignored.matches(name) ? "" : name));
  const [missing] = ignored.unmatched;
  if (missing === undefined) return left;
  throw unclear(`there is no column '${missing}' to ignore, but there are: ${listed(names)}`);
}

/** @param cells what the row has in each column; `text`: the row itself, as JSON */
export function fieldsIn(columns: Columns, cells: readonly unknown[], text: () => string): Fields {
  if (columns.kind === "whole") {
    const key = textOfCell(cells[columns.key]);
    return new Map([
      ["key", key],
      ["value", text()],
      ["contentType", "application/json"],
    ]);
  }
  return new Map([...columns.fields].map(([field, at]) => [field, textOfCell(cells[at])]));
}

/** Converts only safe integers to text: a rounded number would be a different key. */
function textOfCell(cell: unknown): unknown {
  return Number.isSafeInteger(cell) ? String(cell) : cell;
}

/** `Content-Type` and `content_type` mean `contentType`. */
function plain(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z\d]/g, "");
}

/** Case matters only among columns that differ in nothing else. */
function indexOf(names: readonly string[], wanted: string): number {
  if (names.includes(wanted)) return names.indexOf(wanted);
  const alike = names.filter((name) => name.toLowerCase() === wanted.toLowerCase());
  if (alike.length > 1) throw unclear(`'${wanted}' could mean any of the columns ${listed(alike)}`);
  if (alike[0] !== undefined) return names.indexOf(alike[0]);
  throw unclear(`there is no column '${wanted}', but there are: ${listed(names)}`);
}

const SHOWN_MAX = 10;
const SHOWN_LENGTH_MAX = 40;

function listed(names: readonly string[]): string {
  const shown = names.slice(0, SHOWN_MAX).map((name) => `'${name.slice(0, SHOWN_LENGTH_MAX)}'`);
  return `${shown.join(", ")}${names.length > SHOWN_MAX ? ", …" : ""}`;
}

const KEY_ADVICE =
  "--key-column NAME selects the key column. If the file has no header, --columns key,value names its columns. " +
  "Remove any title lines above the header.";
const VALUE_ADVICE =
  "--value-column NAME stores one column; --key-column NAME alone stores each row as a JSON object.";

function unclear(detail: string, advice?: string): CliError {
  return new CliError(EXIT.usage, detail, advice);
}
