// The history as its users see it, on three nodes with users, of which one is down.
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { request } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { changedKeys } from "../../../src/cli/history/changed-keys.ts";
import { KeyRollback, type RollbackClient } from "../../../src/cli/history/key-rollback.ts";
import { KvClient, type BucketSettings } from "../../../src/client/client.ts";
import { contentsOf } from "../../../src/client/responses/reading.ts";
import { eventually } from "../../support/eventually.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { kv } from "../../support/processes/shell.ts";
import { bearer, exitWith, kvAt, printed, usersFile } from "../users/support.ts";

const MODES = ["lww", "siblings", "strong"] as const;
const timeoutMs = 30_000;
const historySeconds = 7 * 86_400;

const folder = mkdtempDisposableSync(folderPrefix("test"));
let cluster: Cluster;
let tokens: Awaited<ReturnType<typeof usersFile>>;
/** The operator, and the application whose deploy goes wrong. */
let ada: KvClient;
let shop: KvClient;

beforeAll(async () => {
  tokens = await usersFile(folder.path);
  cluster = await startCluster({ nodes: 3, nodeOptions: { initialUsers: tokens.file } });
  const endpoints = cluster.urls.slice(0, 2);
  ada = new KvClient({ endpoints, token: tokens.ada, timeoutMs });
  shop = new KvClient({ endpoints, token: tokens.shop, timeoutMs });
  const buckets: Record<string, BucketSettings> = {
    lww: { historySeconds, ttlSeconds: 86_400 },
    siblings: { historySeconds, mode: "siblings" },
    strong: { historySeconds, mode: "strong" },
    small: { historySeconds, quotaBytes: 10_000 },
    config: {},
  };
  for (const [name, settings] of Object.entries(buckets)) await ada.admin.putBucket(name, settings);
  await ada.put("app/limit", "100", { bucket: "config" });
  const tokenFile = join(folder.path, "token");
  writeFileSync(tokenFile, tokens.ada);
  const env = { KV_ENDPOINTS: endpoints.join(), KV_TOKEN_FILE: tokenFile };
  await printed(kv(["bucket", "set", "config", "--history", "36h"], { env }));
  await cluster.node("n3").kill();
});
afterAll(async () => {
  await Promise.all([ada?.close(), shop?.close()]);
  await cluster?.stop();
  folder.remove();
});

const run = (line: string, token = tokens.ada) => kvAt(cluster.node("n1"), token)(line);
const linesOf = (text: string | Buffer): string[] => text.toString().trim().split("\n").toSorted();

/** A moment after all earlier writes, and before all later ones. The nodes have this machine's clock. */
async function moment(): Promise<string> {
  const ms = Date.now() + 2;
  await eventually(() => expect(Date.now()).toBeGreaterThan(ms));
  return new Date(ms).toISOString();
}

/** Replaces the key in any mode. null deletes it. */
async function write(client: KvClient, bucket: string, key: string, value: string | null) {
  const { context } = await client.get(key, { bucket });
  const options = { bucket, ...(context !== undefined && { context }) };
  return value === null ? client.delete(key, options) : client.put(key, value, options);
}

async function stateOf(bucket: string, prefix: string): Promise<unknown> {
  const entries = await Array.fromAsync(ada.listEntries({ bucket, prefix }));
  return entries.map((entry) => [
    entry.key,
    contentsOf(entry)
      .map(({ value, contentType, contentEncoding, expiresAt }) =>
        [Buffer.from(value).toString("hex"), contentType, contentEncoding, expiresAt].join(),
      )
      .toSorted(),
  ]);
}

test("kv bucket sets and shows the history's span", async () => {
  expect(await printed(run("bucket ls"))).toMatch(/^config .* 36h /m);
  expect(await run("bucket set siblings --history 7")).toMatchObject(exitWith(2, "with its unit"));
});

test("after a bad deploy, three commands name the user, show the old values and restore them", async () => {
  const bucket = "config";
  await ada.put("app/motd", "stale", { bucket });
  await ada.put("app/motd", "hello", { bucket });
  await ada.put("app/retired", "old", { bucket });
  await ada.delete("app/retired", { bucket });
  const [before, time] = [await stateOf(bucket, "app/"), await moment()];
  await shop.put("app/limit", "0", { bucket });
  await shop.deletePrefix("app/", { bucket });
  await shop.put("app/debug", "true", { bucket });
  await shop.put("other", "kept", { bucket });

  const changes = await printed(run(`history --prefix app/ -b config --since ${time}`));
  expect(changes.split("\n").map((line) => line.split(/ {2,}/).slice(2).join("|"))).toEqual([
    "USER|CHANGE|SIZE|KEY",
    "shop|put|4 B|app/debug",
    "shop|delete|-|app/limit",
    "shop|put|1 B|app/limit",
    "shop|delete|-|app/motd",
  ]);
  expect(await printed(run(`get --prefix app/ -b config --at ${time}`))).toBe(
    "app/limit\t100\napp/motd\thello",
  );
  const rollback = `rollback --prefix app/ -b config --to ${time}`;
  expect(await printed(run(`${rollback} --dry-run`))).toContain("restore   app/limit\n  + 100\n");
  expect(await printed(run("ls app/ -b config"))).toBe("app/debug");
  expect(await printed(run(rollback))).toContain("restored 2, deleted 1");
  expect(await stateOf(bucket, "app/")).toEqual(before);
  expect((await ada.get("other", { bucket })).text()).toBe("kept");

  // The oldest version was written before the history began.
  const versions = await Array.fromAsync(ada.history("app/limit", { bucket, pageLimit: 1 }));
  expect(versions.map(({ user }) => user)).toEqual(["ada", "shop", "shop", undefined]);
  expect((await ada.get("app/limit", { bucket, at: versions.at(-1)?.etag })).text()).toBe("100");
});

describe.each(MODES)("a rollback in mode %s", (bucket) => {
  test("restores headers, expiries, siblings and binary keys, and can be repeated and undone", async () => {
    const binary = Uint8Array.of(...Buffer.from("a/"), 0, 255);
    await ada.put("a/gzip", gzipSync("x"), { bucket, contentEncoding: "gzip", ttlSeconds: null });
    await ada.put("a/ttl", "same", { bucket, ttlSeconds: 3_600 });
    await ada.put(binary, new Uint8Array(), { bucket });
    for (const value of ["one", "two"]) await ada.put("a/twice ü%+", value, { bucket });
    await ada.put("a/same", "same", { bucket, ttlSeconds: null });
    const [before, time] = [await stateOf(bucket, "a/"), await moment()];
    await shop.deletePrefix("a/", { bucket });
    for (const key of ["a/ttl", "a/same", "a/new"])
      await shop.put(key, "same", { bucket, ttlSeconds: null });
    const broken = await stateOf(bucket, "a/");
    await moment();

    const rollBackTo = async (to: unknown): Promise<Record<string, unknown>> =>
      JSON.parse(
        await printed(run(`rollback --prefix a/ -b ${bucket} --to ${String(to)} -o json`)),
      );
    const first = await rollBackTo(time);
    expect(first).toMatchObject({ restored: 4, deleted: 1, unchanged: 1, complete: true });
    expect(await stateOf(bucket, "a/")).toEqual(before);
    expect(await rollBackTo(time)).toMatchObject({ keys: [], unchanged: 6 });
    await rollBackTo(first["undoTo"]);
    expect(await stateOf(bucket, "a/")).toEqual(broken);
  });

  test("with --by keeps the writes of others, and reports those that came later", async () => {
    for (const key of ["b/shop", "b/ada", "b/ada-shop", "b/shop-ada"])
      await write(ada, bucket, key, "old");
    const time = await moment();
    for (const key of ["b/ada", "b/ada-shop"]) await write(ada, bucket, key, "good");
    for (const key of ["b/shop", "b/ada-shop", "b/shop-ada"]) await write(shop, bucket, key, "bad");
    await write(ada, bucket, "b/shop-ada", "fixed");
    const rollback = `rollback --prefix b/ -b ${bucket} --to ${time} --by`;
    expect(await run(`${rollback} shpo`)).toMatchObject(exitWith(3, "these users have: "));
    for (const totals of ["restored 2, deleted 0, conflicts 1", "already as then 2, conflicts 1"]) {
      const { exitCode, stdout } = await run(`${rollback} shop`);
      expect([exitCode, stdout.toString()]).toEqual([9, expect.stringContaining(totals)]);
      expect(stdout.toString()).toContain("conflict  b/shop-ada: changed since by ada");
    }
    expect(linesOf(await printed(run(`get --prefix b/ -b ${bucket}`)))).toEqual(
      linesOf("b/shop\told\nb/ada\tgood\nb/ada-shop\tgood\nb/shop-ada\tfixed"),
    );
  });

  test.each(["get", "put"] as const)(
    "keeps a write that arrives just before its %s",
    async (step) => {
      const key = `race/${step}`;
      await write(ada, bucket, key, "old");
      const to = await moment();
      await write(shop, bucket, key, "bad");
      let race: Promise<unknown> | undefined;
      const arrive = (now: string) => now === step && (race ??= write(shop, bucket, key, "new"));
      const client: RollbackClient = {
        lookups: ada,
        now: Date.now,
        get: async (name, options) => {
          await arrive("get");
          return ada.get(name, options);
        },
        put: async (name, value, options) => {
          await arrive("put");
          return ada.put(name, value ?? "", options);
        },
      };
      const { signal } = new AbortController();
      const options = { bucket, mode: bucket, to, dryRun: false, r: undefined, timeoutMs, signal };
      const page = await ada.historyPage(key, { bucket, since: to });
      const rollback = new KeyRollback(options, client);
      const results = await Array.fromAsync(changedKeys([page], { by: undefined }), (changed) =>
        rollback.run(changed),
      );
      const isSibling = bucket === "siblings" && step === "put";
      expect(results).toMatchObject([{ action: "conflict" }]);
      const values = contentsOf(await ada.get(key, { bucket })).map((one) => one.text());
      expect(values.toSorted()).toEqual(isSibling ? ["new", "old"] : ["new"]);
    },
  );
});

test("a rollback keeps a held lock, and does not bring back a released one", async () => {
  const bucket = "strong";
  const released = await shop.lock("locks/released", { bucket, ttlSeconds: 600 });
  const time = await moment();
  await released.release();
  await using held = await shop.lock("locks/held", { bucket, ttlSeconds: 600 });
  expect(await printed(run(`rollback --prefix locks/ -b strong --to ${time}`))).toContain(
    "locks kept 1",
  );
  expect(await printed(run("ls locks/ -b strong"))).toBe("locks/held");
  expect(held.signal.aborted).toBe(false);
});

test("only an operator can purge, and a later rollback does not take the key for a new one", async () => {
  const bucket = "lww";
  for (const key of ["p/secret", "p/other"]) await ada.put(key, "leaked", { bucket });
  const time = await moment();
  for (const key of ["p/secret", "p/other"]) await ada.put(key, "rotated", { bucket });
  await ada.put("expired", "leaked", { bucket, ttlSeconds: 0.001 });
  await moment();
  await printed(run("purge-history --prefix expired -b lww --yes"));
  expect((await run("history expired -b lww --values")).stdout.toString()).not.toContain("leaked");
  const purge = "purge-history p/secret -b lww";
  expect(await run(purge)).toMatchObject(exitWith(2, "add --yes"));
  expect(await run(`${purge} --yes`, tokens.shop)).toMatchObject(exitWith(7, "operator"));
  expect(await printed(run(`${purge} --yes`))).toBe("purged 1");
  expect(await printed(run("history p/secret -b lww --values"))).not.toContain("leaked");
  expect(await run(`rollback --prefix p/ -b lww --to ${time}`)).toMatchObject(
    exitWith(9, "incomplete"),
  );
  expect(await printed(run("get --prefix p/ -b lww"))).toBe("p/other\tleaked\np/secret\trotated");
});

test("a full quota stops a rollback's puts but not its deletes, and its repeat completes it", async () => {
  const bucket = "small";
  await ada.put("kept", "x".repeat(3_000), { bucket });
  const rollback = `rollback --all -b small --to ${await moment()}`;
  await shop.delete("kept", { bucket });
  await eventually(async () => {
    const put = shop.put(crypto.randomUUID(), "x".repeat(3_000), { bucket });
    await expect(put).rejects.toMatchObject({ code: "quota-exceeded" });
  });
  expect([0, 9]).toContain((await run(rollback)).exitCode);
  await eventually(() => printed(run(rollback)));
  expect(await printed(run("ls -b small"))).toBe("kept");
});

test("a moment that the history does not cover is an error that names the earliest one", async () => {
  const { earliest } = await ada.historyPage("none", { bucket: "lww" });
  const early = "-b lww --at 2020-01-01T00:00Z";
  for (const line of [
    `get k ${early}`,
    `ls ${early}`,
    `rollback --all ${early.replace("at", "to")}`,
  ])
    expect(await run(line)).toMatchObject(exitWith(4, earliest));
  expect(await run(`get none -b lww --at ${earliest}`)).toMatchObject(exitWith(3, "had no value"));
  expect(await run("get k -b lww --at 2100-01-01T00:00Z")).toMatchObject(
    exitWith(2, "in the future"),
  );
  expect(await run("history k")).toMatchObject(exitWith(4, "[history-off]"));
});

test("all pages of a listing at an age are of one moment", async () => {
  const bucket = "strong";
  for (const key of ["pages/1", "pages/2"]) await ada.put(key, "old", { bucket });
  await moment();
  const options = { bucket, prefix: "pages/", at: "0s ago", pageLimit: 1 };
  const texts = [];
  for await (const entry of ada.listEntries(options)) {
    texts.push(entry.text());
    await moment();
    await ada.put("pages/2", "new", { bucket });
  }
  expect(texts).toEqual(["old", "old"]);
});

test("an empty variable neither purges nor lists a whole bucket", async () => {
  const { url: node } = cluster.node("n1");
  const read = await request(`${node}/v1/kv/strong/?at=0s+ago&timeout=9000`, {
    headers: bearer(tokens.ada),
  });
  expect(await read.body.json()).toMatchObject({ code: "key-invalid" });
  const url = `${node}/v1/history/strong?prefix=`;
  const purge = await fetch(url, { method: "DELETE", headers: bearer(tokens.ada) });
  expect([purge.status, await purge.text()]).toEqual([400, expect.stringContaining("all=true")]);
});
