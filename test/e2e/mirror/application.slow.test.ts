// A client with the option `sites` follows each bucket to the site that accepts its writes.
import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { startSites } from "../../support/processes/sites.ts";

const WRITERS = 4;

test("a client keeps counting, reading and listing through a planned failover, and follows a forced one", async () => {
  await using sites = await startSites({ nodes: 1 });
  const { a, b } = sites;
  const bucket = "counts";
  await a.kv("bucket", "create", bucket, "--mode", "strong");
  for (const name of [bucket, "default"]) {
    await sites.addMirror(name);
    await b.caughtUp(name);
  }
  const settings = { sites: [a.cluster.urls, b.cluster.urls], timeoutMs: 60_000 };
  await using kv = new KvClient(settings);
  await using reader = new KvClient(settings);
  for (const key of ["k1", "k2", "k3"]) await kv.put(key, "old", { bucket });
  const { etag } = await reader
    .get("k1", { bucket })
    .then((it) => (it.kind === "value" ? it : { etag: "" }));
  const listings = [false, true].map((reverse) =>
    kv.listKeys({ bucket, prefix: "k", pageLimit: 1, reverse }),
  );
  for (const listing of listings) await listing.next();

  let [isPromoted, counted] = [false, 0];
  const count = async (): Promise<void> => {
    for (let isLast = false; !isLast; counted++) {
      isLast = isPromoted;
      await kv.increment("n", { bucket });
    }
  };
  const promotion = b.kv("mirror", "promote", bucket).finally(() => (isPromoted = true));
  await Promise.all([promotion, ...Array.from({ length: WRITERS }, count)]);
  expect(await b.client.increment("n", { bucket, by: 0 })).toMatchObject({ value: counted });

  const rest = await Promise.all(
    listings.map(async (listing) => {
      const keys = [];
      for await (const key of listing) keys.push(key);
      return keys;
    }),
  );
  expect(rest).toEqual([
    ["k2", "k3"],
    ["k2", "k1"],
  ]);

  await a.until(bucket, ({ role }) => role === "target");
  await b.kv("mirror", "pause", bucket);
  await a.until(bucket, ({ state }) => state === "paused");
  const results = await kv.batch([
    { op: "put", bucket, key: "k1", value: "new", ifMatch: etag },
    { op: "put", key: "stays", value: "at a" },
  ]);
  expect(results).toMatchObject([{ kind: "written" }, { kind: "written" }]);
  expect(await reader.get("k1", { bucket })).toMatchObject({ value: Buffer.from("new") });

  await a.cluster.stop();
  const waiting = kv.put("after", "the loss");
  await b.kv("mirror", "promote", "default", "--force", "--yes");
  await waiting;
  await using late = new KvClient(settings);
  expect(await late.get("after")).toMatchObject({ kind: "value" });
});
