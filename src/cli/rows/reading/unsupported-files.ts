import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { CliError, EXIT } from "../../exit-code.ts";
import { shellWord } from "../../output/quoting.ts";
import type { Peeked } from "./peeked.ts";

/** What a file is, and how to get its rows. FILE stands for its name. */
type Kind = readonly [name: string, advice: string];

const SHEET_ADVICE = "Save it as CSV (in Excel: CSV UTF-8), with the columns key and value.";
const REDIS_ADVICE =
  "Import from the server that has this data, or from one that you start with a copy of it: kv import redis://HOST:PORT";

/** By the extension that `file-type` reports. Its other types are no evidence: it takes `BMI,name` for a bitmap. */
const KINDS: Readonly<Record<string, Kind>> = {
  xlsx: ["an Excel workbook", SHEET_ADVICE],
  cfb: ["an old Excel workbook, or another document of Microsoft Office", SHEET_ADVICE],
  ods: ["an OpenDocument spreadsheet", SHEET_ADVICE],
  zip: ["a zip archive", "Extract it: unzip FILE"],
  tar: ["a tar archive", "Extract it: tar -xf FILE"],
  xz: ["compressed with xz", "Extract it: xz -dk FILE"],
};
/** What `file-type` does not know, or knows by so few letters that the header of a table can begin with them. */
const SIGNATURES: readonly (readonly [RegExp, Kind])[] = [
  [/^BZh[1-9](?:1AY&SY|.rE8P\x90)/s, ["compressed with bzip2", "Extract it: bzip2 -dk FILE"]],
  [
    /^SQLite format 3\0/,
    [
      "an SQLite database",
      "Select the keys and values, which must be text and not BLOBs: sqlite3 -csv -header FILE 'SELECT id AS key, name AS value FROM users' > rows.csv",
    ],
  ],
  [/^(?:REDIS\d{4}|VALKEY\d{3})\xFA/, ["a snapshot or log of Redis or Valkey", REDIS_ADVICE]],
  [/^(?:#TS:\d+\r\n)?\*\d+\r\n\$\d+\r\n/, ["a log of Redis commands (AOF)", REDIS_ADVICE]],
  [
    /^.{16}\xED\xDA\f\xED/s,
    [
      "a snapshot of etcd",
      "Restore it into a new etcd, and import what etcdctl get --prefix '' -w json prints.",
    ],
  ],
];
const BINARY: Kind = [
  "a binary file, or UTF-16 without a byte order mark",
  "--encoding utf-16le or utf-16be reads UTF-16. To store the file as one value: kv put KEY < FILE",
];
/** Enough to include the magic number of a tar archive, which has the largest offset. */
const MAGIC_BYTES = 262;

/** @throws CliError that names the file type and says how to convert it to rows */
export async function rejectUnsupportedFile(
  peeked: Peeked,
  { file, hasEncoding }: { readonly file: string; readonly hasEncoding: boolean },
): Promise<void> {
  // One line is enough, unless it may begin an AOF file, whose signature has several.
  const bytes = await peeked.look((head, isAll) =>
    isAll || head.length >= MAGIC_BYTES || /^[^*#].*\n/s.test(String(head)) ? head : undefined,
  );
  if (bytes === undefined) return;
  const head = bytes.toString("latin1");
  const { fileTypeFromBuffer } = await import("file-type");
  const isBinary = head.includes("\0\0\0") || (!hasEncoding && head.slice(0, 4).includes("\0"));
  // Text can have the letters of a tar archive at their offset.
  const isText = /^[\t\n\r -~\x80-\xFF]*$/.test(head);
  const kind =
    SIGNATURES.find(([signature]) => signature.test(head))?.[1] ??
    (isText ? undefined : KINDS[(await fileTypeFromBuffer(bytes))?.ext ?? ""]) ??
    (isBinary ? BINARY : undefined);
  if (kind === undefined) return;
  const [name, advice] = kind;
  const typed = advice.replace("FILE", () => (file === "-" ? "FILE" : shellWord(file)));
  throw new CliError(EXIT.usage, `${nameOf(file)} is ${name}, not a file of rows`, typed);
}

export function nameOf(file: string): string {
  return file === "-" ? "stdin" : `'${file}'`;
}

/** @returns undefined unless the directory is a database of another program */
export async function unsupportedFolderError(folder: string): Promise<CliError | undefined> {
  const names = await readdir(folder);
  const typed = shellWord(folder);
  if (names.includes("db") && (await isLevelDb(join(folder, "db")))) {
    const advice =
      "Start the node, list its keys with `kv ls -o jsonl`, and read them with `kv export`.";
    return new CliError(
      EXIT.usage,
      `'${folder}' holds the data of a node, not a file of rows`,
      advice,
    );
  }
  if (await isLevelDb(folder)) {
    const advice = [
      "If it belongs to a node of Quorate, start the node and use `kv export`. Else Node.js can write its rows:",
      "  npm install classic-level",
      `  node --input-type=module -e '${LEVELDB_SCRIPT}' ${typed} > rows.jsonl`,
    ];
    const what = `'${folder}' is a LevelDB database, not a file of rows`;
    return new CliError(EXIT.usage, what, advice.join("\n  "));
  }
  if (!names.some((name) => name.endsWith(".aof.manifest"))) return undefined;
  const what = `'${folder}' holds a log of Redis commands (AOF), not a file of rows`;
  return new CliError(EXIT.usage, what, REDIS_ADVICE);
}

async function isLevelDb(folder: string): Promise<boolean> {
  const names: readonly string[] = await readdir(folder).catch(() => []);
  return names.includes("CURRENT") && names.some((name) => name.startsWith("MANIFEST-"));
}

const LEVELDB_SCRIPT =
  'import { ClassicLevel } from "classic-level"; const e = "base64"; ' +
  "const db = new ClassicLevel(process.argv[1], { createIfMissing: false, keyEncoding: e, valueEncoding: e }); " +
  "for await (const [key64, value64] of db.iterator()) console.log(JSON.stringify({ key64, value64 }))";
