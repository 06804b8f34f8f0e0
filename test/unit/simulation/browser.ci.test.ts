import { setImmediate as drain } from "node:timers/promises";
import { expect, test } from "vitest";
import { inBrowser } from "../../support/in-browser.ts";
import type * as page from "./page.ts";

test("a three-node cluster runs in a browser, and keeps serving while one node is down", async () => {
  const { Cluster } = await inBrowser<typeof page>("test/unit/simulation/page.ts");
  const cluster = new Cluster(drain);
  await cluster.start(1, 2, 3);

  // `at` is "bucket/key", and numbers identify nodes. `addBucket` names a bucket after its mode.
  await cluster.put({ node: 1, at: "default/käse", value: "1" });
  expect(await cluster.get(2, "default/käse")).toEqual(["1"]);

  await cluster.addBucket("siblings");
  await cluster.put(
    { node: 1, at: "siblings/key", value: "a" },
    { node: 2, at: "siblings/key", value: "b" },
  );
  expect(new Set(await cluster.get(3, "siblings/key"))).toEqual(new Set(["a", "b"]));

  await cluster.addBucket("strong");
  const once = { at: "strong/key", value: "first", condition: { ifNoneMatch: ["*"] } };
  await cluster.put({ node: 1, ...once });
  const again = cluster.put({ node: 2, ...once });
  await expect(again).rejects.toHaveProperty("code", "condition-unmet");

  cluster.kill(3);
  await cluster.put({ node: 1, at: "default/key", value: "2" });
  await cluster.start(3);
  expect(await cluster.get(3, "default/key")).toEqual(["2"]);
  expect(await cluster.list(3, "default")).toEqual(["key", "käse"]);
});
