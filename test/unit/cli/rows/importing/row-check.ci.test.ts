// What `kv import` checks before its first write, and whether its preview tells the truth.
import { execFileSync } from "node:child_process";
import { appendFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { expect, test } from "vitest";
import { FakeNode, problem, WRITTEN, type Reply } from "../../../../support/fakes/fake-node.ts";
import { importTarget, rows, storedTexts, writes } from "../../../../support/fakes/fake-rows.ts";
import { needs } from "../../../../support/needs.ts";
import { kv } from "../../../../support/processes/shell.ts";
import { rowsFolder } from "../../../../support/rows-folder.ts";

const { folder, file } = rowsFolder();

/** Previews the file, and then imports it. */
async function importFile(content: string, flags: readonly string[] = [], bucket?: Reply) {
  const respond = importTarget(() => WRITTEN);
  await using node = await FakeNode.open((request) =>
    bucket !== undefined && request.path.startsWith("/v1/buckets/") ? bucket : respond(request),
  );
  await writeFile(file, content);
  const argv = ["import", file, "-e", node.url, ...flags];
  const preview = await kv([...argv, "--dry-run"]);
  expect(writes(node)).toEqual([]);
  const { exitCode, stdout, stderr } = await kv(argv);
  const stored = Object.fromEntries(storedTexts(node));
  const ttls = writes(node)
    .flatMap(({ query }) => query.getAll("ttl"))
    .filter((ttl) => /^\d/.test(ttl));
  return { preview, exitCode, summary: stdout.toString(), stderr, stored, ttls };
}

const LEASED = '{"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"Yg==","value":"MQ==","lease":7}]}';
const row = (fields: object): string =>
  `{"key":"a","value":"1"}\n${JSON.stringify({ key: "b", value: "2", ...fields })}\n`;

test.for([
  ["a repeated key", row({ key: "a" }), "--keep-last", { a: "2" }],
  ["a lease of etcd", LEASED, "--skip leases", { a: "1" }],
  ["a value above 1 MiB", row({ value: "x".repeat(2 ** 20 + 1) }), "--skip oversized", { a: "1" }],
  [
    "an expiry beyond the longest TTL",
    row({ expiresAt: "9999-12-31 00:00:00+00" }),
    "--drop-far-expiries",
    { a: "1", b: "2" },
  ],
  ["a short row", "key,value\na,1\nb", "--pad-rows", { a: "1", b: "" }],
] as const)(
  "%s stops an import before its first write, and the advice works",
  async ([, content, advice, stored]) => {
    const refused = await importFile(content);
    expect(refused).toMatchObject({
      exitCode: 2,
      preview: { exitCode: 2 },
      stderr: expect.stringContaining(advice),
    });
    expect([refused.stored, refused.preview.stdout.toString()]).toEqual([
      {},
      "would import 0, refused 1\n",
    ]);
    const accepted = await importFile(content, advice.split(" "));
    expect([accepted.exitCode, accepted.stored, accepted.ttls]).toEqual([0, stored, []]);
  },
);

test.for([
  ["an invalid content type", row({ contentType: "ü" }), []],
  [
    "an expired row that should replace another",
    row({ key: "a", expiresAt: "2020-01-01T00:00:00Z" }),
    ["--keep-last"],
  ],
  ["rows of two buckets for one", row({ bucket: "other" }), ["-b", "one"]],
  ["damage after 20,000 rows", `${rows(20_000)}{"key":`, []],
] as const)("%s stops an import before its first write", async ([, content, flags]) => {
  const { exitCode, preview, stored } = await importFile(content, flags);
  expect([exitCode, preview.exitCode, stored]).toEqual([2, 2, {}]);
});

test("equal rows are accepted and counted, because an export repeats a key that was listed twice", async () => {
  const { exitCode, summary } = await importFile(row({ key: "a", value: "1" }));
  expect([exitCode, summary]).toEqual([0, expect.stringContaining("repeated 1")]);
});

test("from stdin, a row that repeats a key is refused, and does not replace the first", async () => {
  await using node = await FakeNode.open(importTarget(() => WRITTEN));
  const { exitCode, stderr } = await kv(["import", "-", "-e", node.url], {
    stdin: row({ key: "a" }),
  });
  expect([exitCode, [...storedTexts(node)]]).toEqual([2, [["a", "1"]]]);
  expect(stderr).toContain("line 2: the key 'a' repeats that of line 1");
});

test("a file that grows during its import does not exit with 0", async () => {
  await using node = await FakeNode.open(
    importTarget(() => {
      appendFileSync(file, "\n");
      return WRITTEN;
    }),
  );
  await writeFile(file, rows(3));
  const { exitCode, stderr } = await kv(["import", file, "-e", node.url, "--concurrency", "1"]);
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining("has changed during the import")]);
});

test("the preview shows the expiries that the import sets, and no expired row", async () => {
  const table = "name,address,TTL,until\nold,0,1,2020-01-01T00:00:00Z\nwww,1,300,\nmail,2,,\n";
  const named = ["--key-column", "name", "--value-column", "address"];
  const plain = await importFile(table, named);
  expect([plain.stored, plain.ttls]).toEqual([{ old: "0", www: "1", mail: "2" }, []]);
  const timed = await importFile(table, [...named, "--ttl-column", "TTL"]);
  expect(timed.preview.stderr).toMatch(/"value":"1","ttl":300}.*will expire: 2 of 3/s);
  expect(timed.ttls).toEqual(["1", "300"]);
  const dated = await importFile(table, [...named, "--expires-column", "until"]);
  expect(dated.preview.stderr).not.toContain('"old"');
  expect(dated.preview.stdout.toString()).toBe("would import 2, refused 0, expired 1\n");
  expect(dated.stored).toEqual({ www: "1", mail: "2" });
});

const bucketWith = (properties: object): Reply => ({
  status: 200,
  headers: { "content-type": "application/json" },
  body: JSON.stringify({
    documentVersion: 1,
    name: "default",
    mode: "lww",
    n: 1,
    r: 1,
    w: 1,
    durability: "sync",
    readRepair: "blocking",
    ttlSeconds: null,
    valueBytesMax: 1_024,
    blindWrites: "overwrite",
    siblingsMax: 32,
    changes: "off",
    deletesKeptSeconds: 60,
    ...properties,
  }),
});

test("the preview says that rows get their bucket's default TTL", async () => {
  const { preview } = await importFile(row({ ttl: 5 }), [], bucketWith({ ttlSeconds: 60 }));
  expect(preview.stderr).toContain("bucket 'default': 1; they get its default TTL of 60 s");
});

test.for([
  ["is missing", rows(2), problem("bucket-not-found"), 3],
  ["allows only smaller values", row({ value: "x".repeat(1_025) }), bucketWith({}), 2],
  [
    "keeps no siblings",
    row({ value: undefined, siblings: [{ value: "1" }, { value: "2" }] }),
    bucketWith({}),
    4,
  ],
] as const)(
  "a bucket that %s fails the preview, and stops the import before its first write",
  async ([, content, bucket, code]) => {
    const { preview, exitCode, stored } = await importFile(content, [], bucket);
    expect([preview.exitCode, exitCode, stored]).toEqual([code, code, {}]);
  },
);

test.skipIf(!needs("jq")).for([
  ["one object", '{"a": "1", "b": {"n": 2}}', { a: "1", b: '{"n":2}' }, []],
  ["DynamoDB's export", '{"Item":{"id":{"S":"a"}}}', { a: '{"id":{"S":"a"}}' }, []],
  ["a row with null", row({ value: null }), { a: "1" }, []],
  ["etcd's empty values", '{"kvs":[{"key":"YQ=="}]}', { a: "" }, []],
  [
    "a bulk file of Workers KV",
    '[{"key":"a","value":"MQ==","base64":true},{"key":"b","value":"2","expiration_ttl":600},{"key":"c","value":"3","expiration":1600000000}]',
    { a: "1", b: "2" },
    ["600"],
  ],
] as const)(
  "the jq command that is advised for %s converts it",
  async ([, content, stored, ttls]) => {
    const { exitCode, stderr } = await importFile(content);
    expect(exitCode).toBe(2);
    const [, command = ""] = /: ((?:gzip|jq) .*) > \S+$/m.exec(stderr) ?? [];
    const converted = execFileSync("sh", ["-c", command.replace("FILE", file)], { cwd: folder });
    const result = await importFile(converted.toString());
    expect([result.exitCode, result.stored, result.ttls]).toEqual([0, stored, ttls]);
  },
);

test("a bulk file of Workers KV is refused with --value-column too", async () => {
  const { exitCode, stderr } = await importFile('[{"key":"a","value":"MQ==","base64":true}]', [
    "--value-column",
    "value",
  ]);
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining("Workers KV")]);
});
