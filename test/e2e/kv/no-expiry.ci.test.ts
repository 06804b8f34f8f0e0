// What a key keeps through bulk commands: that it never expires in a bucket with a default TTL, and a newer value.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { contentsOf } from "../../../src/client/responses/reading.ts";
import { FakeNode, problem } from "../../support/fakes/fake-node.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "../backup/until-final.ts";

const MODES = ["lww", "siblings", "strong"] as const;

let cluster: Cluster;
let client: KvClient;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
  client = new KvClient({ endpoints: cluster.urls });
  await untilFinalised(cluster, client);
  for (const mode of MODES) await client.admin.putBucket(mode, { mode, ttlSeconds: 3_600 });
});

afterAll(async () => {
  await client.close();
  await cluster.stop();
});

async function run(line: string, stdin = ""): Promise<string> {
  const result = await kv([...line.split(" "), "-e", cluster.urls.join()], { stdin });
  if (result.exitCode !== 0) throw new Error(`kv ${line}: ${result.stderr}`);
  return result.stdout.toString();
}

/** Those of the keys that have an expiry. */
async function expiring(bucket: string, keys: readonly string[]): Promise<readonly string[]> {
  const readings = await Promise.all(keys.map((key) => client.get(key, { bucket })));
  expect(readings.map(({ kind }) => kind)).toEqual(keys.map(() => "value"));
  return keys.filter((_, at) => readings[at]?.kind === "value" && readings[at].expiresAt);
}

test.for(MODES)("stays permanent through an export and a restore (%s)", async (bucket) => {
  const keys = ["put", "batch", "command", "default"];
  await client.put("put", "v", { bucket, ttlSeconds: null });
  await client.batch([
    { op: "put", bucket, key: "batch", value: "v", ttlSeconds: null },
    { op: "put", bucket, key: "default", value: "v" },
  ]);
  await run(`put command v -b ${bucket} --ttl none`);
  expect(await expiring(bucket, keys)).toEqual(["default"]);

  await run("import - --existing replace", await run(`export - -b ${bucket}`));
  expect(await expiring(bucket, keys)).toEqual(["default"]);

  const folder = temporaryFolder();
  await run(`backup create ${folder}`);
  await run(`backup restore ${folder} --only ${bucket} --existing replace`);
  expect(await expiring(bucket, keys)).toEqual(["default"]);
});

test.for([
  ["strong", 1],
  ["siblings", 1],
  ["siblings", 2],
] as const)("stays permanent through an update (%s, %d values)", async ([bucket, values]) => {
  const key = `updated-${values}`;
  for (let at = 0; at < values; at++) await client.put(key, `${at}`, { bucket, ttlSeconds: null });
  await client.update(key, () => "merged", { bucket });
  expect(await expiring(bucket, [key])).toEqual([]);
});

test("stays permanent in a transaction, and a write id cannot be reused with the default TTL", async () => {
  const bucket = "strong";
  await run("txn -b strong put txn-none v ttl none put txn-default v");
  expect(await expiring(bucket, ["txn-none", "txn-default"])).toEqual(["txn-default"]);
  await client.put("id", "v", { bucket, writeId: "once", ttlSeconds: null });
  await client.put("id", "v", { bucket, writeId: "once", ttlSeconds: null });
  await expect(client.put("id", "v", { bucket, writeId: "once" })).rejects.toMatchObject({
    code: "write-id-reused",
  });
});

test.for([
  ["key,value,ttl\na,v,-1\nb,v,NULL\nc,v,\n", "", ["c"]],
  ["id,name,TTL\na,v,-1\nb,v,\nc,v,60\n", " --key-column id --ttl-column TTL", ["c"]],
  [
    '{"key":"a","value":"v"}\n{"key":"b","value":"v","expiresAt":null}\n{"key":"c","value":"v","expiresAt":"9999-01-01T00:00:00Z"}',
    " --drop-far-expiries",
    ["a"],
  ],
  ['{"kvs":[{"key":"YQ==","value":"dg=="},{"key":"Yg=="},{"key":"Yw=="}]}', "", []],
  [JSON.stringify(["a", "b", "c"].map((key) => ({ key, flags: 0, value: "dg==" }))), "", []],
] as const)("only a row that says nothing gets the default: %j", async ([text, flags, keys]) => {
  const file = join(temporaryFolder(), "rows");
  await writeFile(file, text);
  await run(`import ${file} -b lww --existing replace${flags}`);
  expect(await expiring("lww", ["a", "b", "c"])).toEqual(keys);
});

describe("an import", () => {
  let buckets = 0;

  async function newBucket(mode: (typeof MODES)[number], values = {}): Promise<string> {
    const bucket = `import-${++buckets}`;
    await client.admin.putBucket(bucket, { mode });
    for (const [key, value] of Object.entries<string>(values))
      await client.put(key, Buffer.from(value), { bucket });
    return bucket;
  }

  /** Imports a file. A row `a=1` is a key with its value. */
  async function load(
    rows: readonly (string | object)[],
    flags: string,
    url = cluster.urls.join(),
  ) {
    const file = join(temporaryFolder(), "rows");
    const objects = rows.map((row) =>
      typeof row === "string" ? { key: row.split("=")[0], value: row.split("=")[1] } : row,
    );
    await writeFile(file, objects.map((row) => JSON.stringify(row)).join("\n"));
    const { exitCode, stdout, stderr } = await kv(["import", file, ...flags.split(" "), "-e", url]);
    return { exitCode, output: `${stderr}${stdout.toString()}` };
  }

  const ends = (exitCode: number, text = "") => ({
    exitCode,
    output: expect.stringContaining(text),
  });

  async function valuesOf(bucket: string): Promise<string> {
    const entries = await Array.fromAsync(client.listEntries({ bucket }));
    const texts = entries.map((entry) =>
      contentsOf(entry).map(({ value }) => Buffer.from(value).toString()),
    );
    return entries.map(({ key }, at) => `${String(key)}=${texts[at]?.toSorted().join("+")}`).join();
  }

  /** Forwards to the node, and runs `beforeWrite` once. */
  function proxy({ hidesBuckets = false, beforeWrite = async (): Promise<unknown> => undefined }) {
    let interlude: Promise<unknown> | undefined;
    return FakeNode.open(async ({ method, path, search, headers, body }) => {
      if (hidesBuckets && path.startsWith("/v1/buckets")) return problem("route-not-found");
      if (method === "PUT") await (interlude ??= beforeWrite());
      const own = Object.entries(headers).filter(([name]) =>
        /^(?:kv-|if-|content-type)/.test(name),
      );
      const response = await fetch(`${cluster.urls[0]}${path}${search}`, {
        method,
        headers: own.map(([name, value]) => [name, String(value)]),
        ...(method !== "GET" && { body: new Uint8Array(body) }),
      });
      const bytes = await response.bytes();
      return {
        status: response.status,
        headers: Object.fromEntries(response.headers),
        body: bytes,
      };
    });
  }

  test.for(MODES)("replaces another value only with --existing replace (%s)", async (mode) => {
    const bucket = await newBucket(mode, { a: "new", b: "1" });
    const [rows, b] = [["a=old", "b=1", "c=2"], `-b ${bucket}`];
    const refusal = ends(4, `line 1: the key 'a' in bucket '${bucket}' has another value`);
    expect(await load(rows, `${b} --dry-run`)).toEqual(refusal);
    expect(await load(rows, b)).toEqual(refusal);
    expect(await load(rows, `${b} --dry-run --existing replace`)).toEqual(ends(0, "value: 1\n"));
    expect(await valuesOf(bucket)).toBe("a=new,b=1");
    expect(await load(rows, `${b} --existing keep`)).toEqual(
      ends(0, "imported 2, retried 0, refused 0, kept 1"),
    );
    expect(await valuesOf(bucket)).toBe("a=new,b=1,c=2");
    expect(await load(rows, `${b} --existing replace`)).toEqual(ends(0));
    expect(await valuesOf(bucket)).toBe("a=old,b=1,c=2");
  });

  test.for(MODES)(
    "can be repeated, also after a delete and with --keep-last (%s)",
    async (mode) => {
      const bucket = await newBucket(mode);
      const rows = ["a=1", "b=1", "a=2", "a=3"];
      for (let time = 0; time < 3; time++) {
        expect(await load(rows, `-b ${bucket} --keep-last`)).toEqual(ends(0, "imported 4,"));
        expect(await valuesOf(bucket)).toBe("a=3,b=1");
        await run(`del -b ${bucket} --yes ${time === 0 ? "--prefix b" : "--all"}`);
      }
      await client.put("a", "new", { bucket });
      expect(await load(rows, `-b ${bucket} --keep-last`)).toEqual(ends(4, "line 4: the key 'a'"));
    },
  );

  test.for(MODES)("renews the TTL of an equal value, but never shortens it (%s)", async (mode) => {
    const bucket = await newBucket(mode);
    const withTtl = (ttl: number | null) => load([{ key: "a", value: "v", ttl }], `-b ${bucket}`);
    for (const ttl of [600, 600, null]) expect(await withTtl(ttl)).toEqual(ends(0));
    expect(await withTtl(600)).toEqual(ends(4, "with a later expiry or none"));
    expect(await expiring(bucket, ["a"])).toEqual([]);
  });

  test("adds the siblings that an interrupted import has left out", async () => {
    const bucket = await newBucket("siblings", { a: "1" });
    const row = { key: "a", siblings: [{ value: "1" }, { value: "2" }] };
    expect(await load([row], `-b ${bucket}`)).toEqual(ends(0));
    expect(await valuesOf(bucket)).toBe("a=1+2");
  });

  test.for(MODES.flatMap((mode) => [[mode, false] as const, [mode, true] as const]))(
    "keeps what a client writes meanwhile (%s, a proxy hides the bucket: %s)",
    async ([mode, hidesBuckets]) => {
      const bucket = await newBucket(mode);
      const beforeWrite = () => client.put("a", "new", { bucket });
      await using node = await proxy({ hidesBuckets, beforeWrite });
      const { exitCode } = await load(["a=old", "b=1"], `-b ${bucket} --concurrency 1`, node.url);
      expect([exitCode, await valuesOf(bucket)]).toEqual(
        mode === "siblings" ? [0, "a=new+old,b=1"] : [4, "a=new,b=1"],
      );
    },
  );

  test.for(["lww", "strong"] as const)("reads no key of an empty bucket (%s)", async (mode) => {
    await using node = await proxy({});
    const flags = `-b ${await newBucket(mode)} --concurrency 1`;
    expect(await load(["a=1", "b=2"], flags, node.url)).toEqual(ends(0));
    const ofKeys = node.requests.filter(({ path }) => /^\/v1\/kv64\/.+\/./.test(path));
    expect(ofKeys.map(({ method }) => method)).toEqual(["PUT", "PUT"]);
  });

  test("asks what a row of an old export means, but only if its bucket has a default TTL", async () => {
    const old = (key: string) => [{ bucket: "strong", key, value: "v" }];
    expect(await load(old("x"), "--keep-buckets")).toEqual(ends(2, "Add --missing-ttl none"));
    expect(await load(old("x"), `-b ${await newBucket("lww")}`)).toEqual(ends(0));
    expect(await load(old("none"), "--missing-ttl none")).toEqual(ends(0));
    expect(await load(old("inherits"), "--missing-ttl default")).toEqual(ends(0));
    expect(await load(old("ignored"), "--ignore-column ttl")).toEqual(ends(0));
    await run("import -", "bucket,key,value\nstrong,table,v\n");
    await using node = await proxy({ hidesBuckets: true });
    expect(await load(old("hidden"), "--keep-buckets", node.url)).toEqual(ends(0, "never expire"));
    const keys = ["none", "hidden", "inherits", "ignored", "table"];
    expect(await expiring("strong", keys)).toEqual(keys.slice(2));
  });
});
