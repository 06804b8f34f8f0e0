import { utf8Text } from "../../../core/encoding/bytes.ts";
import { parseFileJson } from "../../../core/encoding/file-json.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { LINE_BYTES_MAX, linesOf } from "../lines.ts";
import { textOfAny } from "./encoding.ts";
import type { Entry } from "./entry.ts";
import { malformed, type Fields } from "../row.ts";
import { jsonObjectsOf } from "./json-values.ts";
import type { Reading } from "./reading.ts";

/** Reads JSON Lines, as kv writes them. A damaged line does not affect the others. */
export async function* jsonLines(reading: Reading): AsyncGenerator<Entry> {
  for await (const { number, bytes } of linesOf(reading.chunks)) {
    const where = `line ${number}`;
    const fields = (): Fields => parse(textOfRow(bytes, where, reading), "the line", reading);
    yield { where, end: reading.read(), fields };
  }
}

/** Objects over several lines, or those of a list. */
export async function* jsonObjects(reading: Reading, before: number): AsyncGenerator<Entry> {
  const onTail = (text: string): void => {
    if (text !== "")
      throw new CliError(EXIT.usage, "there is extra text after the end of the list");
  };
  const options = { before, bytesMax: LINE_BYTES_MAX, onTail };
  for await (const { bytes, row, line } of jsonObjectsOf(reading.chunks, options)) {
    const where = `row ${row} (line ${line})`;
    const fields = (): Fields => parse(textOfRow(bytes, where, reading), "the row", reading);
    yield { where, end: reading.read(), fields };
  }
}

/** What `etcdctl get --prefix "" -w json` prints. */
export async function* etcdRows(reading: Reading, before: number): AsyncGenerator<Entry> {
  let leases = 0;
  const onTail = (text: string): void => {
    if (leases > 0)
      reading.onNote(`keys that had a lease in etcd and never expire here: ${leases}`);
    if (!/"more"\s*:\s*true/.test(text)) return;
    throw new CliError(
      EXIT.usage,
      "etcdctl has written only the first keys: call it without --limit",
    );
  };
  const options = { before, bytesMax: LINE_BYTES_MAX, onTail };
  for await (const { bytes, row } of jsonObjectsOf(reading.chunks, options)) {
    const where = `row ${row}`;
    const fields = (): Fields => {
      const kept = parse(textOfRow(bytes, where, reading), "the row", {
        ...reading,
        pick: undefined,
      });
      // etcdctl leaves out what is empty.
      return new Map([
        ["key64", kept.get("key") ?? ""],
        ["value64", kept.get("value") ?? ""],
      ]);
    };
    if (bytes !== undefined && Buffer.from(bytes).includes('"lease"')) leases += 1;
    yield { where, end: reading.read(), fields };
  }
}

function textOfRow(bytes: Uint8Array | undefined, where: string, reading: Reading): string {
  if (bytes === undefined) throw malformed(`it is longer than ${LINE_BYTES_MAX} bytes`);
  const read = reading.isDeclared ? { text: utf8Text(bytes), isAnsi: false } : textOfAny(bytes);
  if (read?.text === undefined) {
    throw malformed(
      `the line is not UTF-8; binary data belongs in key64 or value64, as base64. Use --encoding only if the whole file has another encoding`,
    );
  }
  if (read.isAnsi) reading.onAnsi(where);
  return read.text;
}

function parse(text: string, what: string, { ignored, pick }: Reading): Fields {
  let row: unknown;
  try {
    row = parseFileJson(text);
  } catch {
    throw malformed(`${what} is not JSON such as {"key": "a", "value": "text"}`);
  }
  const fields = fieldsOf(row);
  if (fields === undefined) throw malformed(`${what} is not a JSON object`);
  const kept = ignored.removeFrom(fields);
  if (pick === undefined) return kept;
  return pick(kept, () => {
    if (kept.size === fields.size) return text.trim();
    // Writing the object again would round its large numbers.
    throw malformed(
      "--ignore-column cannot remove a field from a JSON object that is stored whole",
    );
  });
}
