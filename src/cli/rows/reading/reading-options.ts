import { InvalidArgumentError } from "commander";
import type { KvCommand } from "../../kv-command.ts";
import type { Choice } from "./reading.ts";
import { listOf } from "../../settings/table.ts";

export function addReadingOptions(command: KvCommand): KvCommand {
  return command
    .option(
      "--key-column <NAME>",
      "column, or field of JSON objects, that is the key (default: key)",
    )
    .option(
      "--ignore-column <NAME>",
      "read the file as if it lacked this column or field; may be repeated",
      (name: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), name],
    )
    .option("--columns <NAME,…>", "names of the columns, for a table without a header", columns)
    .option("--delimiter <CHARACTER>", "the column separator: one character, or tab", delimiter)
    .option("--encoding <NAME>", "the text encoding, such as windows-1252");
}

export function choiceOf(flags: Choice): Choice {
  const {
    encoding,
    delimiter: between,
    columns: names,
    keyColumn,
    valueColumn,
    ignoreColumn,
  } = flags;
  return { encoding, delimiter: between, columns: names, keyColumn, valueColumn, ignoreColumn };
}

function columns(text: string): readonly string[] {
  const names = listOf(text);
  if (names.length > 0) return names;
  throw new InvalidArgumentError("It must be a list of names, separated by commas.");
}

function delimiter(text: string): string {
  if (text === "tab" || text === String.raw`\t`) return "\t";
  if (text.length === 1 && !/["\r\n]/.test(text)) return text;
  throw new InvalidArgumentError("It must be one character, or the word 'tab'.");
}
