import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { startSites } from "../../support/processes/sites.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { contentsOf } from "./support.ts";

test("a new target and a replaced source refuse reads of strong keys, but can be backed up and exported", async () => {
  await using sites = await startSites({ nodes: 1 });
  const { a, b } = sites;
  const options = { bucket: "accounts", timeoutMs: 30_000 };
  const { bucket } = options;
  await a.client.admin.putBucket(bucket, { mode: "strong" });
  await sites.addMirror(bucket);
  await a.client.put("ada", "old", options);
  await b.caughtUp(bucket);
  const refused = { code: "bucket-read-only" };
  await expect(b.client.get("ada", options)).rejects.toMatchObject(refused);
  await b.kv("mirror", "set", bucket, "--stale-reads", "allow");
  expect((await b.client.get("ada", options)).text()).toBe("old");
  await b.kv("mirror", "promote", bucket, "--force", "--yes");
  await b.client.put("ada", "new", options);
  await a.until(bucket, ({ state }) => state === "diverged");

  for (const key of ["ada", "absent"])
    await expect(a.client.get(key, options)).rejects.toMatchObject(refused);
  const keys = [{ bucket, key: "ada" }];
  for (const [route, body] of [
    ["batch", { operations: keys.map((it) => ({ op: "get", ...it })) }],
    ["transaction/read", { keys }],
  ] as const) {
    const request = { method: "POST", body: JSON.stringify(body) };
    const response = await fetch(`${a.cluster.urls[0]}/v1/${route}`, request);
    expect(await response.text()).toContain(refused.code);
  }

  // Without `sites`, a client that also has an endpoint at the new source moves there.
  await using both = new KvClient({ endpoints: [...a.cluster.urls, ...b.cluster.urls] });
  for (let read = 0; read < 4; read++) expect((await both.get("ada", options)).text()).toBe("new");

  expect(await contentsOf(a, bucket)).toEqual({ ada: ["old"] });
  await a.kv("backup", "create", temporaryFolder());
  expect(await a.kv("export", "-", "-b", bucket)).toContain('"value":"old"');
});

test("after a planned failover, the old source refuses reads of strong keys until they are allowed", async () => {
  await using sites = await startSites({ nodes: 1 });
  const { a, b } = sites;
  const options = { bucket: "accounts", timeoutMs: 30_000 };
  const { bucket } = options;
  await a.client.admin.putBucket(bucket, { mode: "strong" });
  await sites.addMirror(bucket);
  await a.client.put("ada", "old", options);
  await b.caughtUp(bucket);
  await b.kv("mirror", "promote", bucket);
  await b.client.put("ada", "new", options);

  const refused = { code: "bucket-read-only" };
  await expect(a.client.get("ada", options)).rejects.toMatchObject(refused);
  await a.until(bucket, ({ staleReads }) => staleReads === "refuse");
  const advice = `kv mirror set ${bucket} --stale-reads allow`;
  await expect(a.client.get("ada", options)).rejects.toThrow(advice);

  await a.kv(...advice.split(" ").slice(1));
  await a.caughtUp(bucket);
  expect((await a.client.get("ada", options)).text()).toBe("new");
});
