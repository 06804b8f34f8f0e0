// The builder, `getAtomically` and `transact`: through the real HTTP API to a virtual cluster, or to a scripted node.
import { expect, expectTypeOf, onTestFinished, test } from "vitest";
import { KvClient, type ClientOptions } from "../../../../src/client/client.ts";
import { FakeNode, problem, WRITTEN, type Behaviour } from "../../../support/fakes/fake-node.ts";
import { eventually } from "../../../support/eventually.ts";
import { openStrong } from "../../coordinator/transactions/support.ts";
import { startApi } from "../../node/http/api.ts";
import { errorOf } from "../support.ts";

const COMMITTED = { status: 200, body: '{"writeId":"w","etag":"\\"e\\""}' };

function clientOf(endpoints: string, options: Partial<ClientOptions> = {}): KvClient {
  const client = new KvClient({ timeoutMs: 30_000, backoffMs: 1, ...options, endpoints });
  onTestFinished(() => client.close());
  return client;
}

async function open(options: Partial<ClientOptions> = {}) {
  const cluster = await openStrong();
  const { operations } = cluster.node(1);
  const requests: string[] = [];
  const writeIds: unknown[] = [];
  let previous: Promise<unknown> = Promise.resolve();
  /** Only one caller at a time may advance virtual time. */
  const run = <T>(name: string, call: () => Promise<T>): Promise<T> => {
    requests.push(name);
    const result = previous.then(() => cluster.run(call()));
    previous = result.catch(() => undefined);
    return result;
  };
  const api = await startApi({
    operations: {
      batch: (request) => run("batch", () => operations.batch(request)),
      readAtomically: (request) => run("read", () => operations.readAtomically(request)),
      transact: (request) => {
        writeIds.push(request.writeId);
        return run("commit", () =>
          operations.transact({ ...request, arrival: undefined, sentAfter: undefined }),
        );
      },
    },
  });
  const endpoint = `127.0.0.1:${api.address.port}`;
  const kv = clientOf(endpoint, options);
  const set = (key: string, value: string) => kv.transaction().put(key, value).commit();
  const texts = async (...keys: string[]) => (await kv.getAtomically(keys)).map((e) => e.text());
  return { kv, set, texts, requests, writeIds, endpoint };
}

async function scripted(options: Partial<ClientOptions>, ...script: [Behaviour, ...Behaviour[]]) {
  const node = await FakeNode.open(...script);
  onTestFinished(() => node[Symbol.asyncDispose]());
  return { node, kv: clientOf(node.url, options) };
}

test("a builder commits the values as they were added, and getAtomically returns them in order", async () => {
  const { kv } = await open();
  const [binary, buffer] = [Uint8Array.of(0xff), Buffer.from("one")];
  const builder = kv.transaction().check(binary, null).put(binary, buffer).put("json", { a: 1 });
  buffer.fill(0);
  const { etag } = await builder.increment("n", { by: 2 }).increment("n").commit();
  const entries = await kv.getAtomically(["n", { key: binary }, "none", "json", "n"]);
  expect(entries.map((entry) => entry.text())).toEqual(["3", "one", undefined, '{"a":1}', "3"]);
  expect(entries[3]).toMatchObject({ etag, contentType: "application/json" });
});

test("a rejection has the caller's own number of the operation, its bucket and its key", async () => {
  const { kv, texts } = await open();
  const builder = kv.transaction().check("a", null).put("a", "1").check("stock", null);
  const error = await errorOf(builder.increment("stock", { by: -1, min: 0 }).commit());
  expect(error.data).toMatchObject({ index: 3, bucket: "default", key: "stock" });
  expect(error.message).toMatch(/^increment of a key in bucket 'default': operation 3 /);
  expect(await texts("a")).toEqual([undefined]);
});

test("a builder rejects what it could not honour, and sends nothing", async () => {
  const { kv, node } = await scripted({}, () => COMMITTED);
  const tx = () => kv.transaction();
  const numbers = kv.jsonBucket<number>("numbers");
  expect(() => tx().check("k", undefined as never)).toThrow("null for an absent key");
  expect(() => tx().check("k", null).delete("k", { ifMatch: '"e"' })).toThrow("two different");
  expect(() => tx().put("k", "1").increment("k")).toThrow("only with other increments");
  expect(() => tx().increment("k", { by: -1, min: 0 }).increment("k", { min: 0 })).toThrow("only");
  expect(() => tx().put("k", "v", { lease: true } as never)).toThrow("no option 'lease'");
  expect(() => tx().in(numbers).put("k", NaN)).toThrow("JSON cannot represent");
  // @ts-expect-error the values have the handle's type
  tx().in(numbers).put("k", "text");
  // @ts-expect-error the handle has its own bucket
  expect(() => tx().in(numbers).delete("k", { bucket: "other" })).toThrow("option bucket");
  const large = "v".repeat(600_000);
  const error = await errorOf(tx().put("a", large).put("b", large).commit());
  expect([error.code, node.requests.length]).toEqual(["batch-too-large", 0]);
});

test("a retry has the same write id, and its rejection holds for all attempts", async () => {
  const rejection = problem("counter-limit", { index: 0 });
  const { kv, node } = await scripted(
    {},
    () => "reset",
    () => rejection,
  );
  const error = await errorOf(kv.transaction().increment("n").commit({ writeId: "w" }));
  expect(error.outcome).toBe("not-applied");
  expect(node.requests.map(({ headers }) => headers["kv-write-id"])).toEqual(["w", "w"]);
  await errorOf(kv.transaction().increment("n").commit());
  // The caller's own id may have been used before, and a generated one cannot.
  expect(node.requests.map(({ headers }) => headers["kv-attempt"])).toEqual(["2", "3", "1"]);
});

test("a proxy that does not forward transactions gives an error that names their routes", async () => {
  const { kv } = await scripted({}, () => problem("route-not-found"));
  expect((await errorOf(kv.getAtomically(["k"]))).message).toContain("/v1/transaction/read");
});

test("the client sends a transaction between the earlier and the later calls on any of its keys", async () => {
  let release = (): void => undefined;
  const held = new Promise<typeof WRITTEN>((resolve) => (release = () => resolve(WRITTEN)));
  const { kv, node } = await scripted(
    {},
    () => held,
    ({ method }) => (method === "POST" ? COMMITTED : WRITTEN),
  );
  const calls = [
    kv.put("b", "1"),
    kv.transaction().delete("a").delete("b").commit(),
    kv.delete("a"),
  ];
  await eventually(() => expect(node.requests).toHaveLength(1));
  await kv.put("unrelated", "v");
  release();
  await Promise.all(calls);
  expect(node.requests.map(({ method }) => method)).toEqual(["PUT", "PUT", "POST", "DELETE"]);
});

test("an ordered transaction that is aborted while it waits is not sent, and releases its other keys", async () => {
  const { kv, node } = await scripted({}, () => WRITTEN);
  const controller = new AbortController();
  const first = kv.put("b", "1");
  const aborted = kv.transaction().delete("a").delete("b").commit({ signal: controller.signal });
  controller.abort("stop");
  await expect(aborted).rejects.toBe("stop");
  await Promise.all([first, kv.delete("a")]);
  expect(node.requests.map(({ method }) => method).toSorted()).toEqual(["DELETE", "PUT"]);
});

test("transact reads its own writes, typed, and concurrent reads share a request", async () => {
  const { kv, set, texts, requests } = await open();
  await set("n", "5");
  const lists = kv.jsonBucket<string[]>("default");
  const seen = await kv.transact(async (tx) => {
    const [before] = await Promise.all([tx.in(lists).get("list"), tx.get("n"), tx.get("n")]);
    expectTypeOf(before).toEqualTypeOf<string[] | undefined>();
    tx.increment("n", { by: 2 }).in(lists).put("list", ["a"]).put("gone", []).delete("gone");
    const [n, gone] = [await tx.get("n"), await tx.get("gone")];
    return [before, await tx.in(lists).get("list"), n.text(), gone.kind];
  });
  expect(seen).toEqual([undefined, ["a"], "7", "absent"]);
  expect(requests).toEqual(["commit", "batch", "commit"]);
  expect(await texts("list", "n")).toEqual(['["a"]', "7"]);
});

test.for(["writes", "returns", "throws", "crosses a bound"])(
  "transact runs again, with a new write id, if a key that was absent appears and the function %s",
  async (ending) => {
    const { kv, set, texts, writeIds } = await open();
    const result = await kv.transact(async (tx) => {
      if ((await tx.get("z")).kind === "value") return "second round";
      await set("z", "v");
      if (ending === "throws") throw new Error("stale");
      if (ending === "writes") tx.put("a", "stale");
      // A node reports the first key in lock order that fails, so one of these must come before "z".
      if (ending === "crosses a bound")
        for (const key of "abcdefghijklmnop") tx.increment(key, { max: 0 });
      return "first round";
    });
    expect([result, await texts("a")]).toEqual(["second round", [undefined]]);
    const sent = writeIds.filter((id) => id !== undefined);
    expect(new Set(sent).size).toBe(sent.length);
  },
);

test("transact reports the function's exception and a failed bound after one round, and writes nothing", async () => {
  const { kv, texts } = await open();
  const own = await errorOf(kv.transaction().check("k", '"1-a"').commit());
  let rounds = 0;
  const attempt = (end: () => void) =>
    errorOf(
      kv.transact(async (tx) => {
        rounds += 1;
        await tx.get("k");
        tx.put("k", "v").increment("n", { max: 0 });
        end();
      }),
    );
  expect(
    await attempt(() => {
      throw own;
    }),
  ).toBe(own);
  expect(await attempt(() => undefined)).toMatchObject({
    code: "counter-limit",
    data: { key: "n" },
  });
  expect([rounds, await texts("k")]).toEqual([2, [undefined]]);
});

test.for([1, 3])("transact fails with contention after roundsMax = %i", async (roundsMax) => {
  const { kv, set } = await open();
  let rounds = 0;
  const losing = kv.transact(
    async (tx) => {
      await tx.get("k");
      await set("k", String(++rounds));
    },
    { roundsMax },
  );
  expect(await errorOf(losing)).toMatchObject({ code: "contention", data: { key: "k" } });
  expect(rounds).toBe(roundsMax);
});

test("a burst of one client's transactions on one key takes turns instead of conflicting again and again", async () => {
  const { kv, texts } = await open();
  let rounds = 0;
  const add = () =>
    kv.transact(async (tx) => {
      rounds += 1;
      tx.put("n", String(Number((await tx.get("n")).text() ?? 0) + 1));
    });
  await Promise.all(Array.from({ length: 8 }, add));
  expect(await texts("n")).toEqual(["8"]);
  expect(rounds).toBeLessThanOrEqual(3 * 8);
});

test("transact never runs again after an unknown outcome", async () => {
  const { kv } = await scripted({}, () => problem("write-unknown"));
  let rounds = 0;
  const error = await errorOf(kv.transact((tx) => tx.put("k", String(++rounds))));
  expect([error.outcome, rounds]).toEqual(["unknown", 1]);
});

test("transact ends a function that hangs, and rejects conditions and late writes", async () => {
  const { kv, node } = await scripted({}, () => COMMITTED);
  const hanging = kv.transact(() => new Promise(() => undefined), { timeoutMs: 10 });
  expect((await errorOf(hanging)).message).toContain("took up the whole timeout");
  // @ts-expect-error the reads are the conditions
  await expect(kv.transact((tx) => tx.put("k", "v", { ifAbsent: true }))).rejects.toThrow("tx.get");
  const leaked = await kv.transact((tx) => tx);
  expect(() => leaked.put("k", "v")).toThrow("has ended");
  expect(node.requests).toEqual([]);
});

test("transact commits if no write follows the reads that its function leaves pending", async () => {
  const { kv, texts } = await open();
  let unused: Promise<unknown> | undefined;
  await kv.transact((tx) => {
    unused = tx.get("coupon").then(() => tx.get("terms"));
    tx.put("order", "1");
  });
  expect([await unused, await texts("order")]).toMatchObject([{ kind: "absent" }, ["1"]]);
});

test("transact writes nothing if a pending read fails, or a write follows a chain of them", async () => {
  const { kv, texts } = await open();
  const slip = (bucket: string) =>
    kv.transact((tx) => {
      tx.put("order", "1");
      tx.get("cart")
        .then(() => tx.get("stock", { bucket }))
        .then(() => tx.put("stock", "4"))
        .catch(String);
    });
  await expect(slip("default")).rejects.toThrow("wrote afterwards");
  await expect(slip("missing")).rejects.toMatchObject({ code: "bucket-not-found" });
  expect(await texts("order", "stock")).toEqual([undefined, undefined]);
});

test("transact writes nothing if its function writes after it has returned", async () => {
  const { kv, texts } = await open();
  let late: Promise<unknown> | undefined;
  const slip = kv.transact((tx) => {
    tx.put("order", "1");
    late = tx
      .get("stock")
      .then(() => tx.put("stock", "4"))
      .catch(String);
  });
  await expect(slip).rejects.toThrow("while a tx.get() was pending");
  expect(await late).toContain("has ended");
  expect(await texts("order", "stock")).toEqual([undefined, undefined]);
});

test("concurrent reads of an ordered transact see the client's earlier writes in the first round", async () => {
  const { kv, set } = await open({});
  const writes = ["1", "2", "3"].map((value) => set("b", value));
  const read = kv.transact((tx) => Promise.all([tx.get("a"), tx.get("b")]), { roundsMax: 1 });
  const [entries] = await Promise.all([read, ...writes]);
  expect(entries.map((entry) => entry.text())).toEqual([undefined, "3"]);
});

test("with sites, a running transact may read several keys while the client closes", async () => {
  const { endpoint, texts } = await open();
  const other = await open();
  const kv = new KvClient({ sites: [endpoint, other.endpoint], timeoutMs: 30_000 });
  const running = kv.transact(async (tx) => {
    await tx.get("first");
    await Promise.all([tx.get("a"), tx.get("b")]);
    tx.put("a", "1");
  });
  await Promise.all([running, kv.close()]);
  expect(await texts("a")).toEqual(["1"]);
  expect((await errorOf(kv.batch([{ op: "get", key: "a" }]))).code).toBe("unreachable");
});

test.each([
  ["write-unavailable", false, "not-applied", "no quorum; nothing was written"],
  ["write-unavailable", true, "unknown", "no quorum; an earlier attempt may have been applied"],
  ["write-unknown", false, "unknown", "no quorum"],
] as const)(
  "the message of %s (retry: %s) agrees with the outcome %s",
  async (code, isRetry, outcome, text) => {
    const { kv } = await scripted({ attemptsMax: 1 }, () =>
      problem(code, { detail: "no quorum; nothing was written" }),
    );
    const error = await errorOf(kv.transaction().put("k", "v").commit({ writeId: "w", isRetry }));
    expect(error).toMatchObject({ outcome, message: `transaction in bucket 'default': ${text}` });
  },
);
