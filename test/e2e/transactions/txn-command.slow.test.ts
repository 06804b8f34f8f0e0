// Exit codes of kv: 2 = usage error, 3 = not found, 4 = conflict.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { TRANSACTION_BYTES_MAX } from "../../../src/core/version/strong/intent.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "../backup/until-final.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
  await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  for (const name of ["shop", "audit"]) await client.admin.putBucket(name, { mode: "strong" });
  await untilFinalised(cluster, client);
});
afterAll(() => cluster.stop());

/** The exit code, and all that the command printed. */
async function txn(words: string, stdin = ""): Promise<[number, string]> {
  const flags = ["-b", "shop", "-e", cluster.urls.join(","), "--timeout", "30000"];
  const args = ["txn", ...flags, ...words.split(" ").filter(Boolean)];
  const { exitCode, stdout, stderr } = await kv(args, { stdin });
  return [exitCode, stdout.toString() + stderr];
}

test("commits all operations or none, and names the one that fails", async () => {
  const checkout = (order: string) => `absent ${order} put ${order} book incr stock -2 min 0`;
  expect(await txn("put stock 3 bucket audit put log x ttl 3600")).toContain(0);
  expect(await txn(checkout("o1"))).toContain(0);
  expect(await txn(checkout("o2"))).toEqual([4, expect.stringMatching(/operation 2 \(.*stock/)]);
  expect(await txn("del stock absent o1")).toEqual([4, expect.stringMatching(/1 \(.*o1/)]);
  expect(await txn("get stock get o1 get o2")).toEqual([3, "stock\t1\no1\tbook\no2\n"]);
  const [, json] = await txn("bucket audit get log -o json");
  expect(JSON.parse(json)).toMatchObject([{ bucket: "audit", expiresAt: expect.any(String) }]);
});

test("repeats a transaction with --write-id, and checks the ETag that it printed", async () => {
  const [, first] = await txn("incr n 1 --write-id once -o json");
  const { etag } = JSON.parse(first) as { etag: string };
  expect(JSON.parse((await txn("incr n 1 --write-id once -o json"))[1])).toMatchObject({ etag });
  const update = `check n ${etag.replaceAll('"', "")} incr n 10`;
  expect(await txn(update)).toContain(0);
  expect(await txn(update)).toContain(4);
  expect(await txn("get n")).toEqual([0, "n\t11\n"]);
});

test("takes the HTTP body from a file or stdin", async () => {
  const file = join(temporaryFolder(), "body.json");
  const put = { op: "put", key64: "_w", value: "v", contentType: "text/x", ifNoneMatch: "*" };
  writeFileSync(file, JSON.stringify({ operations: [{ op: "delete", key: "d" }, put] }));
  expect(await txn(`@${file}`)).toContain(0);
  expect(await txn(`@${file}`)).toEqual([4, expect.stringContaining("operation 1 (")]);
  const [, json] = await txn("-o json", '{"keys": [{"key64": "_w"}]}');
  expect(JSON.parse(json)).toMatchObject([{ value: "v", contentType: "text/x" }]);
});

test("put-file stores the file's bytes, and writes nothing if a file is missing or too large", async () => {
  const file = join(temporaryFolder(), "value.bin");
  const bytes = Buffer.from([0x00, 0xff, 0x0a]);
  writeFileSync(file, bytes);
  expect(await txn(`put-file image ${file} put caption text`)).toContain(0);
  await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  const image = await client.get("image", { bucket: "shop" });
  expect(image.kind === "value" && Buffer.from(image.value)).toEqual(bytes);

  const replace = (source: string) => txn(`put caption changed put-file image ${source}`);
  expect(await replace(`${file}.missing`)).toEqual([
    2,
    expect.stringContaining("value.bin.missing"),
  ]);
  writeFileSync(file, Buffer.alloc(TRANSACTION_BYTES_MAX + 1));
  expect(await replace(file)).toEqual([
    2,
    expect.stringContaining(`over ${TRANSACTION_BYTES_MAX} bytes`),
  ]);
  expect(await txn("get caption")).toEqual([0, "caption\ttext\n"]);
  expect(await txn("-- put handle @ada")).toContain(0);
  expect(await txn("get handle")).toEqual([0, "handle\t@ada\n"]);
});

test.each([
  ["set a b", "", "not 'set'"],
  ["put a", "", "'put' takes KEY and VALUE"],
  ["min 0", "", "'min' must follow"],
  ["put a b min 0", "", "operation 0: the field 'min' is not accepted"],
  ["get a del b", "", "cannot be combined"],
  ["put a b incr a 1", "", "operation 1: "],
  ["get a --write-id w", "", "does not apply to a read"],
  ["-", "{", "not JSON"],
  ["-", '{"operations": []}', "at least one item"],
  ["-", '{"operations": [{"op": "check", "key": "a", "ifNoneMatch": "\\"e\\""}]}', 'only "*"'],
])("rejects %j with the input %j", async (words, stdin, message) => {
  expect(await txn(words, stdin)).toEqual([2, expect.stringContaining(message)]);
});
