// By default, no bulk operation deletes or overwrites a held lock, however it was taken.
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Keyv } from "keyv";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KeyvQuorate } from "../../../src/client/adapters/keyv.ts";
import { KvClient } from "../../../src/client/client.ts";
import { MODULES } from "../../../src/client/options.ts";
import { deletePrefix } from "../../../src/client/prefix/delete-prefix.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { untilFinalised } from "../backup/until-final.ts";

let cluster: Cluster;
let client: KvClient;
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "kv-bulk-"));
  cluster = await startCluster({ nodes: 3 });
  client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  await untilFinalised(cluster, client);
});
afterAll(async () => {
  await client.close();
  await cluster.stop();
  await rm(directory, { recursive: true });
});

const run = (...args: string[]) => kv(["--endpoints", cluster.urls.join(), ...args]);

/** A strong bucket in which `data` and `job` are ordinary values. */
async function filled(bucket: string): Promise<string> {
  await client.admin.putBucket(bucket, { mode: "strong", changes: "on" });
  for (const key of ["data", "job"]) await client.put(key, "old", { bucket });
  return bucket;
}

const LABEL = "text/plain; lease=600";

/** Takes a long lock, by default without the client's label. */
async function lockJob(bucket: string, contentType?: string): Promise<void> {
  await client.delete("job", { bucket });
  await client.put("job", "holder", {
    bucket,
    contentType,
    ifAbsent: true,
    lease: true,
    ttlSeconds: 600,
  });
}

function valuesOf(bucket: string): Promise<(string | undefined)[]> {
  return Promise.all(
    ["data", "job"].map(async (key) => (await client.get(key, { bucket })).text()),
  );
}

test("deletePrefix keeps a lock that was acquired after its listing, and a dry run counts it", async () => {
  const bucket = await filled("prefix");
  let locked: Promise<void> | undefined;
  const result = await deletePrefix(
    "",
    { bucket, all: true },
    {
      ...MODULES,
      client,
      adapter: {
        inOrder: (_, remove) => (locked ??= lockJob(bucket)).then(remove),
        selects: () => true,
        needsValues: false,
      },
    },
  );
  expect(result).toMatchObject({ deleted: 1, leasesKept: 1 });
  expect(await client.get("job", { bucket })).toMatchObject({ lease: true });
  expect(await client.deletePrefix("", { bucket, all: true, dryRun: true })).toMatchObject({
    deleted: 0,
    leasesKept: 1,
  });
});

test("the label makes no lock outside a strong bucket", async () => {
  const bucket = "labelled";
  await client.admin.putBucket(bucket, { mode: "siblings", blindWrites: "overwrite" });
  await client.put("k", "v", { bucket, contentType: "text/plain; lease=600", ttlSeconds: 600 });
  expect(await client.get("k", { bucket })).not.toHaveProperty("lease");
  expect(await client.deletePrefix("k", { bucket })).toMatchObject({ deleted: 1, leasesKept: 0 });
});

test("an adapter's clear keeps a lock whose key is read meanwhile", async () => {
  const bucket = await filled("adapter");
  await lockJob(bucket);
  // Both keys then count as the adapter's own, so only being a lock protects `job`.
  const store = new KeyvQuorate({ client, bucket, exclusive: true });
  await Promise.all([store.clear(), store.get("job"), store.get("data")]);
  expect(await valuesOf(bucket)).toEqual([undefined, "holder"]);
});

test("Keyv 5 without key prefixes is told that clear has left its keys", async () => {
  const store = new KeyvQuorate({ client, bucket: "default" });
  await new Keyv({ store, useKeyPrefix: false }).set("k", "v");
  await expect(store.clear()).rejects.toThrow("namespace: undefined");
  // The program follows the advice, and starts again.
  const restarted = new KeyvQuorate({ client, bucket: "default" });
  await new Keyv({ store: restarted, useKeyPrefix: false, namespace: undefined } as object).clear();
  expect((await client.get("k")).kind).toBe("absent");
});

test("export leaves a lock out, and import refuses to overwrite it", async () => {
  const bucket = await filled("rows");
  const [rows, exported] = [join(directory, "in.jsonl"), join(directory, "out.jsonl")];
  await lockJob(bucket, LABEL);
  await writeFile(rows, '{"key":"data","value":"new"}\n{"key":"job","value":"new"}\n');
  expect(await run("import", rows, "-b", bucket, "--existing", "replace")).toMatchObject({
    exitCode: 4,
    stderr: expect.stringContaining("held lock"),
  });
  expect(await valuesOf(bucket)).toEqual(["new", "holder"]);
  expect((await run("export", exported, "--keys", rows, "-b", bucket)).stderr).toContain(
    "not exported: 1",
  );
  expect(await readFile(exported, "utf8")).not.toContain("job");
});

test("a restore does not replace a lock, and a backup does not bring one back", async () => {
  const bucket = await filled("restored");
  const [before, during] = [join(directory, "before.kvb"), join(directory, "during.kvb")];
  const restore = (file: string) =>
    run("backup", "restore", file, "--only", bucket, "--existing", "replace");
  await run("backup", "create", before);
  await lockJob(bucket);
  expect((await restore(before)).stdout.toString()).toContain("restored 1, kept 1");
  expect(await valuesOf(bucket)).toEqual(["old", "holder"]);
  await lockJob(bucket, LABEL);
  await client.put("mail", "data", { bucket, ifAbsent: true, wait: true, ttlSeconds: 86_400 });
  await run("backup", "create", during);
  await client.delete("mail", { bucket });
  await client.delete("job", { bucket });
  expect((await restore(during)).exitCode).toBe(0);
  expect(await valuesOf(bucket)).toEqual(["old", undefined]);
  // A long lease without the label may be data.
  expect((await client.get("mail", { bucket })).text()).toBe("data");
});

test("each command names --include-leases, with which a reservation is an ordinary key", async () => {
  const bucket = await filled("seats");
  const rows = join(directory, "seats.jsonl");
  await writeFile(rows, '{"key":"job","value":"new"}\n');
  const reserve = async (): Promise<unknown> => {
    await client.delete("job", { bucket });
    return client.put("job", "ada", { bucket, ifAbsent: true, lease: true, ttlSeconds: 60 });
  };
  /** @param argsOf gets the name of a new file */
  const twice = async (argsOf: (file: string) => string[]): Promise<string> => {
    await reserve();
    expect((await run(...argsOf(`${rows}.without`))).stderr).toContain("--include-leases");
    const { exitCode, stdout, stderr } = await run(...argsOf(`${rows}.with`), "--include-leases");
    expect([exitCode, stderr.includes("--include-leases")]).toEqual([0, false]);
    return stdout.toString();
  };
  expect(await twice(() => ["export", "-", "--keys", rows, "-b", bucket])).toContain("ada");
  await twice(() => ["import", rows, "-b", bucket, "--existing", "replace"]);
  expect(await valuesOf(bucket)).toEqual(["old", "new"]);
  await twice((file) => ["backup", "create", file]);
  const restore = ["backup", "restore", `${rows}.with`, "--only", bucket, "--existing", "replace"];
  expect(await twice(() => restore)).toContain("restored 2, kept 0");
  await twice(() => ["del", "--all", "--yes", "-b", bucket]);
  expect(await valuesOf(bucket)).toEqual([undefined, undefined]);
});

test("with --include-leases, del still keeps the client's locks, and a restore brings them back", async () => {
  const bucket = await filled("included");
  const file = join(directory, "included.kvb");
  await lockJob(bucket, LABEL);
  await run("backup", "create", file, "--include-leases");
  await run("del", "--all", "--yes", "-b", bucket, "--include-leases");
  expect(await valuesOf(bucket)).toEqual([undefined, "holder"]);
  await run("backup", "restore", file, "--only", bucket, "--as", "copy", "--include-leases");
  expect(await valuesOf("copy")).toEqual(["old", "holder"]);
});
