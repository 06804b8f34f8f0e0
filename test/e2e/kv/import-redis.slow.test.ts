// `kv import` cannot read Redis files. It prints an indented script instead, which loads the file into a real Redis and
// writes the string keys to rows.jsonl. Other types, such as hashes, are left out.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parseRow } from "../../../src/cli/rows/row.ts";
import { needsConda } from "../../support/conda-tools.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** Each is both a key and its value. */
const STRINGS = [
  Buffer.from('plain "text"\n\0'),
  Buffer.from("héllo 世界"),
  Buffer.from([0xe9]),
  Buffer.from([0xff, 0]),
  Buffer.from([0, 0x80, 0x25]),
  Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)),
];

/** Encodes a command as it appears in a Redis append-only file. */
function aofCommand(...words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** Runs the commands that `kv import` prints for a file with this content. @returns the lines of the rows */
async function runConversionScript(content: string): Promise<readonly string[]> {
  const cwd = temporaryFolder();
  const file = join(cwd, "my data");
  writeFileSync(file, content, "latin1");
  const { stderr } = await kv(["import", file, "--dry-run"]);
  const commands = stderr.split("\n").filter((line) => line.startsWith("    "));
  execFileSync("sh", ["-c", [...commands, "wait"].join("\n")], {
    cwd,
    timeout: 30_000,
    stdio: "pipe",
  });
  return readFileSync(join(cwd, "rows.jsonl"), "utf8").split("\n").slice(0, -1);
}

describe.skipIf(!needsConda("redis-server"))(
  "the conversion script that kv import prints for a Redis file",
  () => {
    test("preserves binary keys, binary values and TTLs", async () => {
      const texts = STRINGS.map((bytes) => bytes.toString("latin1"));
      const lines = await runConversionScript(
        texts.map((text) => aofCommand("SET", text, text)).join("") +
          aofCommand("SET", "expiring", "", "EX", "1000") +
          aofCommand("HSET", "hash", "a", "b"),
      );
      const latin1 = (bytes: Uint8Array | null | undefined): string =>
        Buffer.from(bytes ?? []).toString("latin1");
      const rows = lines
        .map((line) => parseRow(new Map(Object.entries(JSON.parse(line) as object))))
        .map(({ key, contents: [it] }) => [latin1(key), [latin1(it?.value), it?.ttlSeconds]]);
      expect(Object.fromEntries(rows)).toEqual({
        ...Object.fromEntries(texts.map((text) => [text, [text, undefined]])),
        // Within 50 s.
        expiring: ["", expect.closeTo(1000, -2)],
      });
    });

    test("exits without rows if Redis cannot load the file", async () => {
      // The header of an RDB file with an unknown version.
      expect(await runConversionScript("REDIS0999")).toEqual([]);
    });
  },
);
