// `quorate/testing` as it is bundled, because its worker thread exists only there.
import { createRequire } from "node:module";
import {
  afterAll,
  afterEach,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from "vitest";
import type * as Client from "../../../src/client/client.ts";
import type * as Testing from "../../../src/simulation/test-cluster/testing.ts";

const require = createRequire(import.meta.url);
const { KvClient } = require("../../../dist/client/client.cjs") as typeof Client;
const { startTestCluster } = require("../../../dist/testing/testing.cjs") as typeof Testing;

const HOUR_MS = 3_600_000;
const strong = { bucket: "strong" };
const cluster = await startTestCluster({
  buckets: { strong: { mode: "strong", changes: "on" }, siblings: { mode: "siblings" } },
});
const { client, endpoints } = cluster;
beforeEach(() => cluster.reset());
afterEach(() => void vi.useRealTimers());
afterAll(() => cluster.close());

/** One attempt on each node, so that no retry hides a rejection. */
function putOnEach(): Promise<(number | "down")[]> {
  const put = (url: string) => fetch(`${url}/v1/kv/strong/each`, { method: "PUT", body: "1" });
  return Promise.all(
    endpoints.map((url) =>
      put(url).then(
        ({ status }) => status,
        () => "down" as const,
      ),
    ),
  );
}

test("a reset removes keys and added buckets, starts stopped nodes, and sets the clock back", async () => {
  await client.admin.putBucket("added", {});
  await client.admin.removeBucket("siblings");
  await client.transaction().put("a", "1", strong).put("b", "1", strong).commit();
  await cluster.advanceTime(24 * HOUR_MS);
  await cluster.stopNode("n2");
  await cluster.reset();

  expect(await client.countKeys(strong)).toBe(0);
  const { buckets } = await client.admin.buckets();
  expect(buckets.map(({ name }) => name)).toEqual(["default", "siblings", "strong"]);
  expect(await putOnEach()).toEqual([204, 204, 204]);
  const { headers } = await fetch(`${endpoints[0]}/readyz`);
  expect(Math.abs(Date.parse(headers.get("date") ?? "") - Date.now())).toBeLessThan(HOUR_MS);
});

test("a client that has discovered the nodes keeps working after a reset, without a retry", async () => {
  await using other = new KvClient({ endpoints, discoverNodes: true, attemptsMax: 1 });
  for (let round = 0; round < 3; round++) {
    for (let count = 1; count <= 10; count++)
      expect(await other.increment("n", strong)).toMatchObject({ value: count });
    await cluster.reset();
  }
});

test.each([1, 5, 60, 365 * 86_400])(
  "an advance of %i s expires exactly the keys that are due, and every node serves at once",
  async (seconds) => {
    for (const bucket of ["default", "siblings", "strong"]) {
      await client.put("due", "1", { bucket, ttlSeconds: seconds });
      await client.put("later", "1", { bucket, ttlSeconds: seconds + 120 });
    }
    await cluster.advanceTime(seconds * 1_000);
    expect(await putOnEach()).toEqual([204, 204, 204]);
    for (const bucket of ["default", "siblings", "strong"]) {
      expect((await client.get("due", { bucket })).kind).toBe("absent");
      expect((await client.get("later", { bucket })).kind).toBe("value");
    }
  },
);

test("an advance ends a lease, and a waiting client gets the lock", async () => {
  const options = { ...strong, ttlSeconds: 3_600 };
  await using holder = new KvClient({ endpoints });
  const first = await holder.lock("lock", options);
  const waiting = client.lock("lock", options);
  await cluster.advanceTime(HOUR_MS);
  await using second = await waiting;
  expect(second.token).toBeGreaterThan(first.token);
  expect(await first.release()).toBe(false);
});

test("the change feed reports a key that an advance has expired", async () => {
  await client.put("a", "1", { ...strong, ttlSeconds: 3_600 });
  const changes = client.jsonBucket("strong").changes();
  onTestFinished(async () => void (await changes.return(undefined as never)));
  expect((await changes.next()).value).toMatchObject({ key: "a", value: 1 });
  await cluster.advanceTime(HOUR_MS);
  expect((await changes.next()).value).toMatchObject({ key: "a", value: undefined });
});

test("two of three nodes serve, one does not, and a restarted node has kept its data", async () => {
  await cluster.stopNode("n1");
  await client.put("a", "1", strong);
  await cluster.stopNode("n2");
  expect(await putOnEach()).toEqual(["down", "down", 503]);
  await cluster.stopNode("n3");
  await cluster.startNode("n1");
  await cluster.startNode("n2");
  expect(await putOnEach()).toEqual([204, 204, "down"]);
  expect((await client.get("a", strong)).kind).toBe("value");
});

describe.each([
  ["vitest's default fake timers", undefined],
  [
    "a fake queueMicrotask, as in Jest",
    [
      "setTimeout",
      "clearTimeout",
      "setImmediate",
      "clearImmediate",
      "performance",
      "Date",
      "queueMicrotask",
    ] as const,
  ],
])("under %s", (_, toFake) => {
  test("a used client completes its calls, retries, times out and closes", async () => {
    const used = new KvClient({ endpoints });
    for (const _ of endpoints) await used.get("a");
    vi.useFakeTimers(toFake && { toFake: [...toFake] });
    await cluster.stopNode("n1");
    for (let count = 0; count < 200; count++) await used.put("a", "1");
    await Promise.all(Array.from({ length: 200 }, (_, key) => used.put(`${key}`, "1")));
    await cluster.stopNode("n2");
    await expect(used.put("a", "2", { timeoutMs: 300 })).rejects.toThrow(/./);
    await used.close();
  });
});

test.each([
  [{ nodes: 0 }, "the option nodes takes 1 to 9"],
  [{ bucket: {} }, "has the options nodes and buckets"],
  [{ buckets: ["a"] }, "the option buckets takes an object"],
  [{ buckets: { a: { mode: "fast" } } }, "'fast' is not one of"],
  [{ buckets: { a: { n: 5 } } }, "5 replicas need 5 members"],
])("the options %j are rejected", async (options, message) => {
  await expect(startTestCluster(options as object)).rejects.toThrow(message);
});

test("bad arguments, and calls after close, are rejected", async () => {
  const single = await startTestCluster({ nodes: 1 });
  await expect(single.stopNode("n2")).rejects.toThrow("no node 'n2'; the nodes are n1");
  await expect(single.advanceTime(-1)).rejects.toThrow("advanceTime takes 0 to");
  await single.close();
  await single.close();
  await expect(single.reset()).rejects.toThrow("the test cluster is closed");
});
