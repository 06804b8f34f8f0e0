// How `kv import` detects and parses its input formats.
import { PassThrough, Readable } from "node:stream";
import zlib, { gzipSync } from "node:zlib";
import * as fc from "fast-check";
import iconv from "iconv-lite";
import { describe, expect, test } from "vitest";
import { CliError } from "../../../../../src/cli/exit-code.ts";
import type { Choice } from "../../../../../src/cli/rows/reading/reading.ts";
import { openRowFile } from "../../../../../src/cli/rows/row-file.ts";
import { parseRow } from "../../../../../src/cli/rows/row.ts";
import { endless } from "../../../../support/endless.ts";
import { idleShell } from "../../../../support/processes/shell.ts";

const text = (bytes: Uint8Array | null | undefined): string => Buffer.from(bytes ?? []).toString();

function inChunks(bytes: Buffer, chunkBytes: number): Readable {
  const starts = Array.from(
    { length: Math.ceil(bytes.length / chunkBytes) },
    (_, n) => n * chunkBytes,
  );
  return Readable.from(starts.map((at) => bytes.subarray(at, at + chunkBytes)));
}

/** Parses input as `kv import -` does. Returns the rows ("key=value" or an error), the notes, and any fatal error. */
async function read(
  content: string | Uint8Array | PassThrough,
  choice: Choice = {},
  chunkBytes = 7,
) {
  const stdin =
    content instanceof PassThrough ? content : inChunks(Buffer.from(content), chunkBytes);
  const notes: string[] = [];
  const onNote = (note: string) => void notes.push(note);
  const rows: string[] = [];
  try {
    const shell = { ...idleShell(), stdin };
    await using file = await openRowFile("-", { choice, keysOnly: false, shell, onNote });
    if (file.readAs !== undefined) notes.push(file.readAs);
    for await (const { where, fields } of file.entries) {
      try {
        const { key, contents } = parseRow(fields());
        const expiry = contents[0]?.ttlSeconds ?? contents[0]?.expiresAt;
        rows.push(
          `${text(key)}=${text(contents[0]?.value)}${expiry === undefined ? "" : ` until ${expiry}`}`,
        );
      } catch (error) {
        const advice = error instanceof CliError ? (error.advice ?? "") : "";
        rows.push(`${where}: ${String(error)} ${advice}`);
      }
    }
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    return { rows, notes, fatalError: error.message, advice: error.advice };
  }
  return { rows, notes };
}

const ROWS = [
  { key: "a", value: "1" },
  { key: "ü", value: "two\nlines" },
];
const LINES = ROWS.map((row) => `${JSON.stringify(row)}\n`).join("");
const EXPECTED_ROWS = ["a=1", "ü=two\nlines"];

test.each(["# rows", "# rows, exported today", "\n> app@1.0.0 rows\n> node rows.js\n"])(
  "kv import refuses the leading text %j, and says to remove it",
  async (before) => {
    const { rows, advice } = await read(`${before}\n${LINES}`);
    expect([rows, advice]).toEqual([[], expect.stringContaining("Remove any title lines")]);
  },
);

describe("kv import reads the same rows from", () => {
  test.for([
    ["JSON lines", LINES, undefined],
    ["JSON lines with a byte order mark", `\uFEFF${LINES}`, undefined],
    ["JSON lines with CRLF", LINES.replaceAll("\n", "\r\n"), undefined],
    ["a JSON list", JSON.stringify(ROWS), undefined],
    ["an indented JSON list", JSON.stringify(ROWS, null, 2), undefined],
    [
      "a sequence of indented JSON objects",
      ROWS.map((row) => JSON.stringify(row, null, 2)).join("\n"),
      undefined,
    ],
    ["CSV", 'key,value\na,1\nü,"two\nlines"\n', "CSV with ','"],
    [
      "CSV with semicolons, blank rows and the value column first",
      'Value;Key;\r\n1;a;\r\n;;\r\n  \r\n"two\nlines";ü;\r\n',
      "CSV with ';'",
    ],
    ["Excel CSV with a sep= line", 'sep=;\r\nkey;value\r\na;1\r\nü;"two\nlines"', "CSV with ';'"],
    ["TSV", 'key\tvalue\na\t1\nü\t"two\nlines"\n', "a table with tabs (TSV)"],
    ["UTF-16", iconv.encode(LINES, "utf-16le", { addBOM: true }), "utf-16le"],
    ["gzip", gzipSync(LINES), "gzip"],
    [
      "two concatenated gzip files",
      Buffer.concat([gzipSync(LINES.slice(0, 9)), gzipSync(LINES.slice(9))]),
      "gzip",
    ],
  ] as const)("%s", async ([, content, readAs]) => {
    for (const chunkBytes of [1, 7, 100_000]) {
      const { rows, notes, fatalError } = await read(content, {}, chunkBytes);
      expect({ rows, fatalError }).toEqual({ rows: EXPECTED_ROWS, fatalError: undefined });
      expect(notes).toEqual(readAs === undefined ? [] : [`stdin was read as ${readAs}`]);
    }
  });

  test("a JSON list with any indentation and chunk size", () => {
    const rows = fc.array(fc.record({ key: fc.string({ minLength: 1 }), value: fc.string() }));
    const indents = fc.constantFrom(0, 1, "\t");
    return fc.assert(
      fc.property(
        rows,
        indents,
        fc.integer({ min: 1, max: 50 }),
        async (list, indent, chunkBytes) => {
          const found = await read(JSON.stringify(list, null, indent), {}, chunkBytes);
          expect(found.rows).toEqual(list.map(({ key, value }) => `${key}=${value}`));
        },
      ),
    );
  });
});

describe("character encodings in kv import:", () => {
  const table = iconv.encode("key;value\r\nä;1,5\r\nb;größe\r\n", "windows-1252");

  test.each([1, 7, 100_000])(
    "windows-1252 needs --encoding (in chunks of %i bytes)",
    async (chunkBytes) => {
      const { fatalError, advice } = await read(table, {}, chunkBytes);
      expect(fatalError).toBe("line 2 is not utf-8");
      expect(advice).toContain("--encoding windows-1252");
      expect((await read(table, { encoding: "windows-1252" }, chunkBytes)).rows).toEqual([
        "ä=1,5",
        "b=größe",
      ]);
    },
  );

  test.each(["utf-16le", "utf-16be"])(
    "%s without a byte order mark needs --encoding",
    async (encoding) => {
      const bytes = iconv.encode("key,value\nä,😀\n", encoding, { addBOM: false });
      expect((await read(bytes)).advice).toContain("--encoding utf-16le or utf-16be");
      expect((await read(bytes, { encoding }, 1)).rows).toEqual(["ä=😀"]);
    },
  );

  test("a byte order mark wins over --encoding", async () => {
    expect((await read(`\uFEFF${LINES}`, { encoding: "windows-1252" })).rows).toEqual(
      EXPECTED_ROWS,
    );
  });

  test("decodes the euro sign and curly quotes of windows-1252", async () => {
    const bytes = iconv.encode('{"key":"€","value":"“x”"}', "windows-1252");
    expect((await read(bytes, { encoding: "cp1252" })).rows).toEqual(["€=“x”"]);
  });

  test("stops on bytes that are invalid in the encoding, and on an unknown encoding", async () => {
    const { fatalError } = await read(Buffer.from([0x6b, 0x81]), { encoding: "windows-1252" });
    expect(fatalError).toBe("line 1 is not windows-1252");
    expect((await read("a", { encoding: "utf-9" })).fatalError).toContain(
      "not a supported encoding",
    );
  });
});

describe("columns in kv import:", () => {
  const people = 'id,name,age\n7,"Ann, B.",41\n';

  test("reports missing or extra columns and suggests --key-column", async () => {
    const { fatalError, advice } = await read(people);
    expect(fatalError).toBe("no column is called 'key', but there are: 'id', 'name', 'age'");
    expect(advice).toContain("--key-column NAME");
    expect((await read("key,name\n1,2\n")).fatalError).toContain("no column is called 'value'");
    expect((await read("key,value,age\n1,2,3\n")).fatalError).toContain("besides key and value");
    expect((await read(people, { keyColumn: "nr" })).fatalError).toContain(
      "there is no column 'nr'",
    );
  });

  test("a column's name matches in any case, unless that is ambiguous", async () => {
    const choice = { keyColumn: "sku", valueColumn: "name" };
    expect((await read("SKU,Name\n7,tea\n", choice)).rows).toEqual(["7=tea"]);
    expect((await read("SKU,sku,name\n7,8,tea\n", choice)).rows).toEqual(["8=tea"]);
    expect((await read("SKU,Sku,name\n7,8,tea\n", choice)).fatalError).toBe(
      "'sku' could mean any of the columns 'SKU', 'Sku'",
    );
  });

  test("with only a key column, the value is the whole row as JSON", async () => {
    const { rows } = await read(people, { keyColumn: "id" });
    expect(rows).toEqual(['7={"id":"7","name":"Ann, B.","age":"41"}']);
  });

  test("with a key column and a value column, other columns are ignored", async () => {
    const { rows } = await read(people, { keyColumn: "id", valueColumn: "name" });
    expect(rows).toEqual(["7=Ann, B."]);
  });

  test("--key-column and --value-column also select JSON fields, and large numbers stay exact", async () => {
    const list = '[{"id": 7, "n": 12345678901234567890, "name": "Ann"}]';
    expect((await read(list, { keyColumn: "id" })).rows).toEqual([
      '7={"id": 7, "n": 12345678901234567890, "name": "Ann"}',
    ]);
    expect((await read(list, { keyColumn: "id", valueColumn: "name" })).rows).toEqual(["7=Ann"]);
    expect((await read(list, { keyColumn: "n", valueColumn: "id" })).rows).toEqual([
      "12345678901234567890=7",
    ]);
  });

  test("the user can name the columns of a table that has no header", async () => {
    const { rows } = await read("a,1\nb,2\n", { columns: ["key", "value"] });
    expect(rows).toEqual(["a=1", "b=2"]);
  });

  test("rejects rows with too many or too few fields, and reads the rest", async () => {
    const { rows } = await read("key,value\na,1,5\nb,2\nc\n");
    expect(rows).toEqual([
      expect.stringMatching(/^line 2: .*the row has 3 of 2 cells/),
      "b=2",
      expect.stringMatching(/^line 4: .*the row has 1 of 2 cells.*--pad-rows/),
    ]);
    expect((await read("key,value\nc\n", { padRows: true })).rows).toEqual(["c="]);
  });

  test("line numbers count newlines inside quotes", async () => {
    const { rows } = await read('key,value\r\na,"1\r\n2"\r\n\r\nb,"3\n4"\r\nc\r\n');
    expect(rows[2]).toContain("line 7: ");
  });

  test("an unclosed quote is fatal, because the rest of the file cannot be trusted", async () => {
    const { rows, fatalError } = await read('key,value\na,1\nb,"2\nc,3\n');
    expect(rows).toEqual(["a=1"]);
    expect(fatalError).toContain("a quote is not closed");
  });
});

describe("malformed input to kv import:", () => {
  test.for([
    ["{", "the object at line 1 is not closed"],
    ['{"key":"a"\n{"key":"b","value":"2"}', "the object at line 1 is not closed"],
    ['{"key":"a\n{"key":"b","value":"2"}', "a string on line 1 is not closed"],
    ['{"key":"\xff"}', "line 1 is not utf-8"],
    ['[{"key":"a","value":"1"},{"key":"b","va', "the object at row 2 (line 1) is not closed"],
    ['[{"key":"a","value":"1"}', "the list is not closed"],
    ['["a"]', "line 1 has text that is not a JSON object"],
    ['[{"key":"a","value":"1"}]\nx', "line 2 has text that is not a JSON object"],
    [
      `{"key":"a","value":"${"1".repeat(300)}"}\n\0\0\0\0`,
      "line 2 has text that is not a JSON object",
    ],
  ] as const)("%j is fatal", async ([content, message]) => {
    expect((await read(Buffer.from(content, "latin1"))).fatalError).toContain(message);
  });

  test("an object with two fields of one name is refused, because one would be lost", async () => {
    const { rows } = await read('{"key":"a","value":"1","key":"b","value":"2"}');
    expect(rows).toEqual([expect.stringContaining("two fields of one name")]);
  });

  test("truncated gzip data is fatal", async () => {
    expect((await read(gzipSync(LINES).subarray(0, -9))).fatalError).toContain(
      "damaged or truncated",
    );
  });
});

describe("in kv import, etcdctl's JSON output", () => {
  const header = '{"header":{"cluster_id":14,"revision":2},';

  test("is decoded, with an omitted value read as empty", async () => {
    const kvs = '"kvs":[{"key":"YQ==","version":1,"value":"MQ=="},{"key":"Yg=="}],"count":2}\n';
    expect((await read(header + kvs)).rows).toEqual(["a=1", "b="]);
  });

  test.each([0, 2])(
    "may have several responses, also empty ones (indented by %i)",
    async (indent) => {
      const text = [["YQ=="], [], ["Yg==", "Yw=="]].map((keys) => {
        const kvs = keys.length === 0 ? undefined : keys.map((key) => ({ key, value: "MQ==" }));
        return JSON.stringify({ header: { revision: 2 }, kvs, count: kvs?.length }, null, indent);
      });
      expect(await read(text.join("\n"))).toMatchObject({ rows: ["a=1", "b=1", "c=1"] });
      expect(await read(text[1] ?? "")).toEqual({
        rows: [],
        notes: ["stdin was read as keys of etcdctl"],
      });
    },
  );

  test.for([
    ['"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true,"count":2}', "without --limit"],
    ['"kvs":[{"key":"YQ=="}],"count":1}', "without --keys-only"],
    ['"kvs":[{"key":"YQ==","value":"MQ=="}]', "is not closed"],
    [
      '"kvs":[{"key":"YQ==","value":"MQ=="}]}\n{"key":"a","value":"1"}',
      "line 2 is not from etcdctl",
    ],
  ] as const)("is refused if it is incomplete: %s", async ([rest, message]) => {
    expect((await read(header + rest)).fatalError).toContain(message);
  });

  test("has a key with a lease refused", async () => {
    const { rows } = await read(`${header}"kvs":[{"key":"YQ==","value":"MQ==","lease":7}]}`);
    expect(rows).toEqual([expect.stringContaining("--skip leases")]);
  });
});

describe("an unsupported file format is identified, with advice on converting it", () => {
  test.for([
    ["REDIS0010\xfa\x09", "a snapshot or log of Redis", "redis://"],
    ["VALKEY080\xfa\x0a", "a snapshot or log of Redis or Valkey", "redis://"],
    ["*2\r\n$6\r\nSELECT\r\n", "AOF", "redis://"],
    [`${"\0".repeat(16)}\xed\xda\x0c\xed`, "a snapshot of etcd", "etcdctl get"],
    ["\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "an old Excel workbook", "CSV"],
    ["PK\x03\x04\x14\0\0\0rows.jsonl", "a zip archive", "unzip FILE"],
    ["\xfd7zXZ\0", "compressed with xz", "xz -dk"],
    ["\x7fELF\x02\x01\x01\0\0\0\0", "a binary file", "kv put KEY < FILE"],
    ["BZh91AY&SY\xc1", "compressed with bzip2", "bzip2 -dk"],
    ["SQLite format 3\0", "an SQLite database", "sqlite3 -csv"],
    [`rows.jsonl${"\0".repeat(247)}ustar\0`, "a tar archive", "tar -xf"],
  ] as const)("recognises %j as %s", async ([content, name, advice]) => {
    const refused = await read(Buffer.from(content, "latin1"));
    expect(refused.fatalError).toContain(name);
    expect(refused.advice).toContain(advice);
  });

  test.each(["BMI", "GIF", "MZ", "REDIS0", "SQLinstance", "BZh1", `${"a".repeat(257)}ustar b`])(
    "does not take a table whose first column is %s for one",
    async (name) => {
      expect((await read(`${name},n\na,1\n`, { keyColumn: name, valueColumn: "n" })).rows).toEqual([
        "a=1",
      ]);
    },
  );
});

describe("in kv import, a Consul export", () => {
  const exported = JSON.stringify(
    [
      { key: 'a"}/', flags: 0, value: "" },
      { key: "b", flags: 7, value: "w7w=" },
    ],
    null,
    "\t",
  );

  test.each([1, 100_000])(
    "is decoded, and its flags are dropped only on request (read in chunks of %i bytes)",
    async (chunkBytes) => {
      const { rows } = await read(exported, {}, chunkBytes);
      expect(rows).toEqual(['a"}/=', expect.stringContaining("--ignore-column flags")]);
      expect(await read(exported, { ignoreColumn: ["flags"] }, chunkBytes)).toEqual({
        rows: ['a"}/=', "b=ü"],
        notes: ["the rows are keys of Consul"],
      });
    },
  );

  test.each(['"flags":3304740253564472344', '"flags":0,"Session":"adf4"'])(
    "has a lock refused: %s",
    async (fields) => {
      const { rows } = await read(`[{"key":"a",${fields},"value":"eA=="}]`, {
        ignoreColumn: ["flags"],
      });
      expect(rows).toEqual([expect.stringContaining("--skip leases")]);
    },
  );

  test("is not assumed if the flags are no number", async () => {
    const { rows } = await read('[{"key":"a","flags":"beta","value":"true"}]');
    expect(rows).toEqual([expect.stringContaining("--ignore-column flags")]);
  });

  test("is also accepted in the format of Consul's HTTP API, except for rows from a second namespace", async () => {
    // "eHh4" is "xxx" in base64, so the first row spans many chunks.
    const row = { LockIndex: 0, Key: "a", Flags: 0, Value: "eHh4".repeat(30_000) };
    const list = [row, { ...row, Value: null }, { ...row, Namespace: "other" }];
    const { rows } = await read(JSON.stringify(list), {}, 10_000);
    expect(rows).toEqual([`a=${"x".repeat(90_000)}`, "a=", expect.stringContaining("namespace")]);
  });

  test("is stored undecoded only if its value column is chosen and its flags are ignored", async () => {
    const choice = { valueColumn: "value" };
    expect((await read(exported, choice)).rows[1]).toContain("whose value is in base64");
    expect((await read(exported, { ...choice, ignoreColumn: ["flags"] })).rows[1]).toBe("b=w7w=");
  });
});

test.for([
  ['key, value\na, voilà\nb, " x, y "\nc, \n', ["a=voilà", "b= x, y ", "c="], "trimmed"],
  ['key | value\r\nà   | 1 2 \r\nb   | "2"\r\n', ["à=1 2", "b=2"], "trimmed"],
  ["key,value\na, 1\nb, 2\n", ["a= 1", "b= 2"], "CSV"],
] as const)(
  "kv import trims spaces around fields only if the header is padded too: %j",
  async ([table, expected, note]) => {
    const { rows, notes, fatalError } = await read(table);
    expect([rows, fatalError, notes]).toEqual([
      expected,
      undefined,
      [expect.stringContaining(note)],
    ]);
  },
);

test("kv import suggests the value64 field if a JSON value is not valid UTF-8", async () => {
  const { advice } = await read(Buffer.from('{"key":"a","value":"\xff"}', "latin1"));
  expect(advice).toContain("value64");
});

test.each([0, 2])(
  "kv import reads Consul entries that are not wrapped in a JSON array (indented by %i)",
  async (indent) => {
    const rows = ["a", "b"].map((key) =>
      JSON.stringify({ key, flags: 0, value: "eA==" }, null, indent),
    );
    expect((await read(rows.join("\n"))).rows).toEqual(["a=x", "b=x"]);
  },
);

test("in TSV, a quote inside an unquoted field is data", async () => {
  const { rows } = await read('key\tvalue\na\t{"a":""}\nb\t5"\n');
  expect(rows).toEqual(['a={"a":""}', 'b=5"']);
});

test("in TSV, a quoted field may contain quotes, tabs and line breaks", async () => {
  const values = fc.string({ unit: fc.constantFrom('"', "\t", "\r", "\n", "ü") });
  await fc.assert(
    fc.property(values, async (value) => {
      const table = `key\tvalue\r\na\t"${value.replaceAll('"', '""')}"\r\n`;
      const isAmbiguous = (await read(table)).advice?.includes("--quotes double") === true;
      const { rows } = await read(table, isAmbiguous ? { quotes: "double" } : {});
      expect(rows).toEqual([`a=${value}`]);
    }),
  );
});

test.each([",", "\t"])(
  "kv import reports an unclosed quote at the line where it opens (delimiter %j)",
  async (delimiter) => {
    for (const end of ["\n", "\r\n"]) {
      for (const last of ["z", '"z"', '{"z":1}']) {
        // Row c opens the quote on line 107: after the header, two blank lines, 3 lines of row a and 100 rows b.
        const table = `key,value\n\na,"1\n\n2"\n${"b,1\n".repeat(100)}\nc,"x\n\nd,${last}\n`;
        const { fatalError } = await read(
          table.replaceAll(",", delimiter).replaceAll("\n", end),
          {},
          1e5,
        );
        expect(fatalError).toContain("line 107, a quote is not closed");
      }
    }
  },
);

describe("in kv import, zstd data", () => {
  const frame = (content: string, checksum = 0): Buffer =>
    zlib.zstdCompressSync(content, { params: { [zlib.constants.ZSTD_c_checksumFlag]: checksum } });

  test.each([7, 100_000])("may have several frames (in chunks of %i bytes)", async (chunkBytes) => {
    // Long enough for several blocks, one of which is a single repeated byte.
    const long = "x".repeat(400_000);
    const content = Buffer.concat([
      frame(LINES.slice(0, 9), 1),
      Buffer.from("532a4d1802000000abcd", "hex"), // a skippable frame
      frame(`${LINES.slice(9)}${JSON.stringify({ key: "b", value: long })}\n`),
    ]);
    const { rows, fatalError } = await read(content, {}, chunkBytes);
    expect([rows.length, fatalError]).toEqual([3, undefined]);
    expect(rows).toEqual([...EXPECTED_ROWS, `b=${long}`]);
  });

  test.each([
    ["a skippable frame, as from pzstd", "502a4d180400000001020304"],
    ["an empty skippable frame", "5f2a4d1800000000"],
    ["an empty frame", "28b52ffd2000010000"],
    ["a frame with a window of 2 GiB", "28b52ffd00a80900000a"],
  ])("may begin with %s", async (_, hex) => {
    const content = Buffer.concat([Buffer.from(hex, "hex"), frame(LINES)]);
    expect(await read(content)).toEqual({ rows: EXPECTED_ROWS, notes: ["stdin was read as zstd"] });
  });

  test("that needs a dictionary is not called damaged", async () => {
    const { fatalError } = await read(Buffer.from("28b52ffd2107010900000a", "hex"));
    expect(fatalError).toBe("the zstd data was compressed with a dictionary");
  });

  test("is fatal if it is cut at any byte, or followed by other data", async () => {
    const whole = frame(LINES, 1);
    const cuts = Array.from({ length: whole.length - 4 }, (_, at) => whole.subarray(0, at + 4));
    for (const content of [...cuts, Buffer.concat([whole, Buffer.from(LINES)])])
      expect((await read(content)).fatalError ?? "none").toContain("damaged or truncated");
  });
});

describe.each([1, 7, 100_000])("in kv import, gzip data in chunks of %i bytes", (chunkBytes) => {
  const padding = Buffer.alloc(20);

  test("may have several members, optional header fields and zero padding", async () => {
    // With an extra field, a name and a comment.
    const header = Buffer.from("1f8b081c000000000003" + "040041420000" + "6100" + "6200", "hex");
    const last = Buffer.concat([header, gzipSync(LINES.slice(9)).subarray(10)]);
    const content = Buffer.concat([gzipSync(""), gzipSync(LINES.slice(0, 9)), last, padding]);
    const notes = ["stdin was read as gzip"];
    expect(await read(content, {}, chunkBytes)).toEqual({ rows: EXPECTED_ROWS, notes });
  });

  test("is fatal if rows follow the padding", async () => {
    const content = Buffer.concat([gzipSync(LINES), padding, gzipSync(LINES)]);
    expect((await read(content, {}, chunkBytes)).fatalError).toContain("follows zero padding");
  });
});

describe("in kv import, --ignore-column", () => {
  test.each<[string, string, Choice, string]>([
    ["a table", "key,value,TTL\na,1,soon\n", {}, "a=1"],
    ["a table that has it twice", "ttl,key,value,ttl\nx,a,1,y\n", {}, "a=1"],
    ["a table whose rows are stored whole", "id,TTL\na,3\n", { keyColumn: "id" }, 'a={"id":"a"}'],
    [
      "a JSON object that is stored whole",
      '{"id":"a","ttl":1,"n":1.50}',
      { keyColumn: "id" },
      'a={"id":"a","n":1.50}',
    ],
    ["JSON lines", '{"key":"a","value":"1","ttl":"soon"}\n', {}, "a=1"],
    ["siblings", '{"key":"a","siblings":[{"value":"1","ttl":"soon"}]}\n', {}, "a=1"],
    ["other JSON", '[{"k":"a","v":"1","TTL":"x"}]', { keyColumn: "k", valueColumn: "v" }, "a=1"],
  ])("removes a column from %s", async (_, content, choice, row) => {
    const { rows, notes } = await read(content, { ...choice, ignoreColumn: ["ttl"] });
    expect(rows).toEqual([row]);
    expect(notes.join()).not.toContain("ignore");
  });

  test.each<[string, Choice, string]>([
    ["key,value,ttl\na,1,3\n", {}, "there is no column 'tll'"],
    [LINES, {}, "no row has a field 'tll' to ignore"],
    ["tll,value\na,1\n", { keyColumn: "TLL" }, "both chosen and ignored"],
  ])("is not silently without effect on %j", async (content, choice, message) => {
    const result = await read(content, { ...choice, ignoreColumn: ["tll"] });
    expect(JSON.stringify(result)).toContain(message);
  });
});

describe("in kv import, a column acts", () => {
  const named = { keyColumn: "k", valueColumn: "v" };

  test.each([
    "k,v,ttl,expiresAt,bucket\na,1,5,2020-01-01T00:00:00Z,no such\n",
    '{"k":"a","v":"1","ttl":5,"expiresAt":"2020-01-01T00:00:00Z","bucket":"no such"}',
  ])("only if it is named, once the key or value is: %j", async (content) => {
    expect((await read(content, named)).rows).toEqual(["a=1"]);
    expect((await read(content, { ...named, ttlColumn: "TTL" })).rows).toEqual(["a=1 until 5"]);
    const { rows } = await read(content, { ...named, expiresColumn: "expiresAt" });
    expect(rows).toEqual(["a=1 until 2020-01-01T00:00:00Z"]);
    expect((await read(content, { ...named, ttlColumn: "tll" })).fatalError).toContain("'tll'");
  });

  test("by itself only with the exact name of a row's field", async () => {
    expect((await read("Key,Value,ttl\na,1,5\n")).rows).toEqual(["a=1 until 5"]);
    expect((await read("key,value,TTL\na,1,5\n")).advice).toContain("--ttl-column");
    expect((await read("key,value,TTL\na,1,5\n", { ttlColumn: "TTL" })).rows).toEqual([
      "a=1 until 5",
    ]);
  });

  test("and one without a name is not dropped unasked", async () => {
    const table = ",key,value\n0,a,1\n";
    expect((await read(table)).rows[0]).toContain("--ignore-column ''");
    expect((await read(table, { ignoreColumn: [""] })).rows).toEqual(["a=1"]);
    expect((await read("key,value,\na,1,5\n")).rows[0]).toContain("needs quotes");
  });
});

test.for([
  ["ttl", -1, ""],
  ["ttl", null, ""],
  ["ttl", "NULL", ""],
  ["expiresAt", "\\N", ""],
  ["expiresAt", "2030-05-01 08:00:00+00:00", " until 2030-05-01T08:00:00+00:00"],
  ["expiresAt", "2030-05-01 08:00:00.123456-07", " until 2030-05-01T08:00:00.123456-07:00"],
  ["expiresAt", "2030-05-01 08:00:00 +0530", " until 2030-05-01T08:00:00+05:30"],
  ["expiresAt", 1_900_000_000, " until 2030-03-17T17:46:40.000Z"],
  ["expiresAt", "1900000000001", " until 2030-03-17T17:46:40.001Z"],
] as const)("kv import reads the %s %j", async ([field, value, expiry]) => {
  const { rows } = await read(JSON.stringify({ key: "a", value: "1", [field]: value }));
  expect(rows).toEqual([`a=1${expiry}`]);
});

test.for([
  ["key,value,expiresAt\na,1,2030-05-01 08:00:00\n", "with its zone"],
  ["key,value,expiresAt\na,1,2030-02-30T08:00:00Z\n", "is not a time"],
  ["key,value,ttl\na,1,1900000000\n", "--expires-column"],
  ["key;value;ttl\na;1;3.600\n", "write 3600, or 3.6000"],
] as const)("kv import refuses the ambiguous expiry of %j", async ([table, message]) => {
  expect((await read(table)).rows).toEqual([expect.stringContaining(message)]);
});

describe("in kv import, quotes", () => {
  const cassandra = String.raw`key,value${"\n"}a,"{\"n\":2,\"s\":\"\\\"}"${"\n"}b,\"x\\`;

  test.for([
    ['key,value\na,27" wide\nb,5"\n', ['a=27" wide', 'b=5"']],
    ['key\tvalue\na\t"Dawn" and after\nb\tDusk\n', ['a="Dawn" and after', "b=Dusk"]],
    ['key,value\na,"12 Main St\nSpringfield, IL"\n', ["a=12 Main St\nSpringfield, IL"]],
  ] as const)("are read if they can mean only one thing: %j", async ([table, rows]) => {
    expect(await read(table)).toMatchObject({ rows });
  });

  test.for([
    ['key\tvalue\na\t"x, y\nb\tz\nc\t12"\n', "none", ['a="x, y', "b=z", 'c=12"']],
    ['key\tvalue\na\t"x\nb\ty"\n', "double", ["a=x\nb\ty"]],
    ['key,value\na,"x, y\nb,z\nc,12"\n', "double", ["a=x, y\nb,z\nc,12"]],
    ['key,value\na,",""\nb",\n', "double", ['a=,"\nb']],
    ['key,value\na,"",""\n', "none", [expect.stringContaining("3 of 2 cells")]],
    ['key,value\na,"x, y"\nb,27"\n', "double", ["a=x, y", 'b=27"']],
    ['key,value\na,"Dawn" and after\n', "none", ['a="Dawn" and after']],
    [String.raw`key,value${"\n"}a,{\"n\":2}`, "backslash", ['a={"n":2}']],
    [cassandra, "backslash", ['a={"n":2,"s":"\\"}', 'b="x\\']],
  ] as const)(
    "in %j are refused, with the advice to pass --quotes %s",
    async ([table, quotes, rows]) => {
      expect((await read(table)).advice).toContain(`--quotes ${quotes}`);
      expect((await read(table, { quotes })).rows).toEqual(rows);
    },
  );

  test("with --quotes backslash, an unknown escape is refused, not changed", async () => {
    const { fatalError } = await read('key,value\na,"1\\n2"\n', { quotes: "backslash" });
    expect(fatalError).toContain("line 2 has an escape");
  });
});

test.each(["\uFEFFkey,value", "Value,Key"])(
  "kv import stops at the second header %j",
  async (header) => {
    const { rows, fatalError } = await read(`key,value\nkey,key\n${header}\n1,a\n`);
    expect([rows, fatalError]).toEqual([["key=key"], "line 3 repeats the header"]);
  },
);

test("kv import stores a value that is not a string as JSON, with its exact numbers", async () => {
  const { rows } = await read(
    '{"key":7,"value":{"n":[12345678901234567890,1.10]}}{"key":"b","value":1.0}',
  );
  expect(rows).toEqual(['7={"n":[12345678901234567890,1.10]}', "b=1.0"]);
});

test("kv import does not store some objects whole, and only the value of others", async () => {
  const { rows } = await read('{"id":"a","value":"1"}{"id":"b","value":"2","n":3}', {
    keyColumn: "id",
  });
  expect(rows).toEqual(["a=1", expect.stringContaining("--value-column value")]);
});

describe("kv import refuses a row of endless", () => {
  test.for([
    ["text", "key,value\na,1\nb,", "x", "line 3"],
    ["delimiters", "key,value\na,1\nb,", ",", "line 3"],
    ["JSON", '{"key":"a","value":"1"}\n{"key":"b","value":"', "x", "line 2"],
  ] as const)("%s", { timeout: 120_000 }, async ([, start, filler, line]) => {
    const { fatalError } = await read(endless(start, filler));
    expect(fatalError).toContain(`${line} is longer than 33554432 bytes`);
  });
});
