// `quorate/testing` as it is bundled, because its worker thread exists only there.
import { createRequire } from "node:module";
import { runInNewContext } from "node:vm";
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
import { hasCode, KvError } from "../../../src/core/errors.ts";
import type * as Testing from "../../../src/testing/testing.ts";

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
  onTestFinished(async () => {
    await changes.return(undefined as never);
  });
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
  [{ bucket: {} }, "did you mean buckets?"],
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

describe("keepTtl", () => {
  const kept = { ...strong, keepTtl: true, ttlSeconds: 7_200 };
  async function endOf(key: string, bucket = "strong"): Promise<number> {
    const reading = await client.get(key, { bucket });
    if (reading.kind !== "value") throw new Error(`${key} has no value`);
    return Date.parse(reading.expiresAt ?? "");
  }

  test.each<[string, (key: string) => Promise<unknown>]>([
    ["put", (key) => client.put(key, "2", kept)],
    ["update", (key) => client.update(key, () => "2", kept)],
    ["batch", (key) => client.batch([{ op: "put", key, value: "2", ...kept }])],
    ["transact", (key) => client.transact((tx) => void tx.put(key, "2", kept))],
  ])("in %s keeps an expiry or its absence, and gives a new key its TTL", async (_, write) => {
    await client.put("hold", "1", { ...strong, ttlSeconds: 3_600 });
    await client.put("lasting", "1", strong);
    const end = await endOf("hold");
    await cluster.advanceTime(HOUR_MS / 2);
    await Promise.all(["hold", "lasting", "new"].map(write));
    expect((await client.get("hold", strong)).text()).toBe("2");
    expect([await endOf("hold"), await endOf("lasting")]).toEqual([end, NaN]);
    expect(await endOf("new")).toBeGreaterThan(end);
  });

  type Ttl = Pick<Client.PutOptions, "keepTtl" | "ttlSeconds">;
  const json = (bucket: string) => client.jsonBucket<number>(bucket);
  const MODIFIERS: Record<string, (bucket: string, key: string, ttl: Ttl) => Promise<unknown>> = {
    "update strong": (bucket, key, ttl) => json(bucket).update(key, () => 2, ttl),
    "update siblings": (bucket, key, ttl) => json(bucket).update(key, () => 2, ttl),
    "putIfUnchanged strong": async (bucket, key, ttl) =>
      json(bucket).putIfUnchanged(key, 2, await json(bucket).getEntry(key), ttl),
    "transact strong": (bucket, key, ttl) =>
      client.transact(async (tx) => {
        await tx.get(key, { bucket });
        tx.in(json(bucket)).put(key, 2, ttl);
      }),
  };

  test.each(Object.entries(MODIFIERS))("is the default of %s", async (name, modify) => {
    const [, mode = ""] = name.split(" ");
    const bucket = `expiring-${mode}`;
    await client.admin.putBucket(bucket, { mode, ttlSeconds: 5 * 3_600 });
    await json(bucket).put("lasting", 1, { ttlSeconds: null });
    for (const key of ["kept", "longer", "renewed"])
      await json(bucket).put(key, 1, { ttlSeconds: 3_600 });
    const start = (await endOf("kept", bucket)) - HOUR_MS;
    const ttls = {
      lasting: {},
      kept: {},
      new: {},
      longer: { ttlSeconds: 7_200 },
      renewed: { keepTtl: false },
    };
    const hours: number[] = [];
    for (const [key, ttl] of Object.entries(ttls)) {
      await modify(bucket, key, ttl);
      hours.push(Math.round(((await endOf(key, bucket)) - start) / HOUR_MS));
    }
    expect(hours).toEqual([NaN, 1, 5, 2, 5]);
  });

  test.each(Object.entries(MODIFIERS).filter(([name]) => name.endsWith("strong")))(
    "is not the default of %s for a lease, which a job's result must outlive",
    async (_, modify) => {
      const claim = { ...strong, ifAbsent: true, ttlSeconds: 10 };
      const claims = {
        result: [{ lease: true }, {}],
        labelled: [{ contentType: "application/json; lease=10" }, {}],
        longer: [{ contentType: "application/json; lease=10" }, { ttlSeconds: 3_600 }],
        progress: [{ lease: true }, { keepTtl: true }],
        token: [{}, {}],
      } as const;
      for (const [key, [options, ttl]] of Object.entries(claims)) {
        await client.put(key, "1", { ...claim, ...options });
        await modify("strong", key, ttl);
      }
      await cluster.advanceTime(15_000);
      const left = await Promise.all(Object.keys(claims).map((key) => client.get(key, strong)));
      expect(left.map((read) => read.text())).toEqual(["2", "2", "2", undefined, undefined]);
      expect(left.filter((read) => "lease" in read)).toEqual([]);
    },
  );

  test("is not the default for a key that a transaction has not read, or has deleted", async () => {
    for (const key of ["unread", "deleted"])
      await client.put(key, "1", { ...strong, ttlSeconds: 600 });
    await client.transact(async (tx) => {
      await tx.get("deleted", strong);
      tx.delete("deleted", strong).put("deleted", "2", strong).put("unread", "2", strong);
    });
    expect([await endOf("unread"), await endOf("deleted")]).toEqual([NaN, NaN]);
  });

  test("keeps the TTL of the same transaction's earlier put", async () => {
    const ttl = { ...strong, ttlSeconds: 600 };
    await client.transaction().put("a", "1", ttl).put("b", "1", ttl).put("b", "2", kept).commit();
    expect(await endOf("b")).toBe(await endOf("a"));
  });

  test("in an update of siblings follows the nodes' clock", async () => {
    const bucket = "siblings";
    await client.put("hold", "1", { bucket, ttlSeconds: 3_600 });
    const end = await endOf("hold", bucket);
    await cluster.advanceTime(HOUR_MS / 2);
    await client.update("hold", () => "2", { bucket, keepTtl: true });
    expect(Math.abs((await endOf("hold", bucket)) - end)).toBeLessThan(60_000);
  });

  test("is rejected in other modes, and with a lease", async () => {
    for (const bucket of ["default", "siblings"]) {
      await expect(client.put("k", "1", { ...kept, bucket })).rejects.toThrow("takes no 'keepTtl'");
      const results = await client.batch([{ op: "put", key: "k", value: "1", ...kept, bucket }]);
      expect(results).toMatchObject([{ error: { code: "bucket-mode-unfit" } }]);
    }
    await expect(client.put("k", "1", { ...kept, ifAbsent: true, lease: true })).rejects.toThrow(
      "lease starts a new TTL",
    );
  });
});

test.each(["sibling", "overwrite", "refuse"])(
  "with blindWrites %s, a JSON put after a read of an absent key keeps a concurrent value",
  async (blindWrites) => {
    const name = `blind-${blindWrites}`;
    await client.admin.putBucket(name, { mode: "siblings", blindWrites });
    const baskets = client.jsonBucket<string[]>(name, { merge: (all) => all.flat().toSorted() });
    for (const key of ["new", "deleted"]) {
      if (key === "deleted") await baskets.update(key, () => ["old"]);
      if (key === "deleted") await baskets.update(key, () => null);
      const entry = await baskets.getEntry(key);
      await baskets.put(key, ["apples"], { context: entry?.context });
      await baskets.put(key, ["pears"], { context: entry?.context });
      expect(await baskets.get(key)).toEqual(["apples", "pears"]);
    }
  },
);

test.each(["default", "strong"])("an undefined context stores nothing in %s", async (bucket) => {
  const put = client.jsonBucket(bucket).put("k", 1, { context: undefined });
  await expect(put).rejects.toMatchObject({ code: "bucket-mode-unfit" });
});

test("another copy of the client recognises the errors, but a subclass does not claim them", async () => {
  const error: unknown = await client.get("k", { bucket: "missing" }).catch((thrown) => thrown);
  expect(Object.getPrototypeOf(error)).not.toBe(KvError.prototype);
  expect([hasCode(error, "bucket-not-found"), error instanceof KvError]).toEqual([true, true]);
  expect([
    error instanceof class extends KvError {},
    new Error("other") instanceof KvError,
  ]).toEqual([false, false]);
});

test("locks, signals and bytes work with globals that are not those of Node.js, as under jsdom", async () => {
  class Signal {
    aborted = false;
    reason: unknown;
    readonly target = new EventTarget();
    readonly addEventListener = this.target.addEventListener.bind(this.target);
    readonly removeEventListener = this.target.removeEventListener.bind(this.target);
    throwIfAborted(): void {
      if (this.aborted) throw this.reason;
    }
  }
  class Controller {
    readonly signal = new Signal();
    abort(reason: unknown = new Error("aborted")): void {
      Object.assign(this.signal, { aborted: true, reason }).target.dispatchEvent(
        new Event("abort"),
      );
    }
  }
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal("AbortSignal", Signal).stubGlobal("AbortController", Controller);
  const controller = new AbortController();
  const options = { ...strong, signal: controller.signal };
  await client.put(
    runInNewContext("new Uint8Array([107])"),
    runInNewContext("new Uint8Array([49]).buffer"),
    options,
  );
  expect((await client.get("k", options)).text()).toBe("1");
  const lease = await client.lock("job", strong);
  const waiting = client.lock("job", options);
  controller.abort(new Error("gave up"));
  await expect(waiting).rejects.toThrow("gave up");
  expect(await lease.release()).toBe(true);
});
