// A value that must never expire, in a bucket with a default TTL.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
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

  await run("import -", await run(`export - -b ${bucket}`));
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
  await run(`import ${file} -b lww${flags}`);
  expect(await expiring("lww", ["a", "b", "c"])).toEqual(keys);
});
