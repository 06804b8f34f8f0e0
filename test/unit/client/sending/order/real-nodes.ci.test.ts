// The parts of the call order that depend on what nodes do, in each mode. The nodes run on virtual time.
import { expect, test } from "vitest";
import { KvClient, type PutOptions } from "../../../../../src/client/client.ts";
import { simulate } from "../../../../../src/testing/testing.ts";
import { errorOf } from "../../support.ts";
import { Gateway } from "./gateway.ts";

const bucket = "b";
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

test.for(["lww", "strong"] as const)(
  "a get that a put answers has the fields of a real read (%s)",
  (mode) =>
    simulate({ seed: 1, buckets: { b: { mode, ttlSeconds: 60 } } }, async ({ client }) => {
      await client.put("first", "", { bucket });
      const puts: readonly (readonly [string | Uint8Array | object, PutOptions])[] = [
        ["é", {}],
        [{ n: 1 }, { ttlSeconds: 1.5 }],
        [Uint8Array.of(255), { ttlSeconds: null, contentEncoding: "gzip" }],
        ["", { contentType: "text/html" }],
      ];
      for (const [value, options] of puts) {
        const put = () => client.put("k", value, { bucket, ...options });
        const get = () => client.get("k", { bucket });
        const [superseded, between, , after] = await Promise.all([put(), get(), put(), get()]);
        const real = { ...(await get()), quorum: expect.anything() };
        expect(after).toEqual(real);
        expect(between).toEqual({ ...real, etag: superseded.etag, writeId: superseded.writeId });
        expect(superseded.etag).toContain("superseded");
      }
      const put = (ttlSeconds: number) => client.put("k", "v", { bucket, ttlSeconds });
      const [, read, last] = await Promise.all([put(9), client.get("k", { bucket }), put(2)]);
      expect(read).toMatchObject({ etag: expect.stringContaining("superseded") });
      expect(Date.parse(Object(read).expiresAt) - Date.parse(last.expiresAt ?? "")).toBe(7_000);
    }),
);

test.for([
  { mode: "lww", first: "put" },
  { mode: "lww", first: "batch" },
  { mode: "strong", first: "put" },
  { mode: "strong", first: "commit" },
] as const)("a late $first does not undo the next put ($mode)", ({ mode, first }) =>
  simulate({ seed: 1, buckets: { b: { mode } } }, async ({ endpoints }) => {
    using gateway = new Gateway();
    const kv = new KvClient({ endpoints, timeoutMs: 1_000 });
    await kv.get("k", { bucket });
    gateway.hold(500, 5_000);
    const writes = {
      put: () => kv.put("k", "late", { bucket }),
      batch: () => kv.batch([{ op: "put", bucket, key: "k", value: "late" }]),
      commit: () => kv.transaction().put("k", "late", { bucket }).commit(),
    };
    expect((await errorOf(writes[first]())).outcome).toBe("unknown");
    await kv.put("k", "next", { bucket });
    await pause(10_000);
    expect([gateway.lateRequests, (await kv.get("k", { bucket })).text()]).toEqual([1, "next"]);
  }),
);

test("a late touch does not shorten the life of the next put, although its retry has found no value", () =>
  simulate({ seed: 1, buckets: { b: { mode: "strong" } } }, async ({ endpoints }) => {
    using gateway = new Gateway();
    const kv = new KvClient({ endpoints });
    await kv.get("k", { bucket });
    gateway.hold(500, 5_000);
    expect(await kv.touch("k", { bucket, ttlSeconds: 1 })).toMatchObject({ outcome: "unknown" });
    await kv.put("k", "next", { bucket });
    await pause(10_000);
    expect((await kv.get("k", { bucket })).text()).toBe("next");
  }));

test.for(["lww", "siblings", "strong"] as const)(
  "deletePrefix deletes the puts before it, and spares those after it (%s)",
  (mode) =>
    simulate({ seed: 1, buckets: { b: { mode } } }, async ({ client }) => {
      const put = (name: string) => (nth: number) =>
        client.put(`p/${name}${nth}`, name, { bucket });
      await Promise.all(numbers(300).map(put("stored")));
      const before = numbers(20).map(put("before"));
      const deleting = client.deletePrefix("p/", { bucket });
      const read = client.get("p/stored299", { bucket });
      const after = [...numbers(3).map(put("after")), put("stored")(7)];
      const [{ deleted }, { kind }] = await Promise.all([deleting, read, ...before, ...after]);
      const keys = await Array.fromAsync(client.listKeys({ bucket }));
      expect([deleted, kind]).toEqual([320, "absent"]);
      expect(keys).toEqual(["p/after0", "p/after1", "p/after2", "p/stored7"]);
    }),
);

test("transactions that only read a key run together, and a later write of it waits for them", () =>
  simulate({ seed: 1, buckets: { b: { mode: "strong" } } }, async ({ client }) => {
    await client.put("price", "1", { bucket });
    const order = (nth: number): Promise<string | undefined> =>
      client.transact(async (tx) => {
        const price = (await tx.get("price", { bucket })).text();
        await pause(1_000);
        tx.put(`order/${nth}`, price ?? "", { bucket });
        return price;
      });
    const from = Date.now();
    const orders = Promise.all(numbers(20).map(order));
    const [prices] = await Promise.all([orders, client.delete("price", { bucket })]);
    expect([new Set(prices), Date.now() - from < 2_000]).toEqual([new Set(["1"]), true]);
  }));

test("a burst of transactions on one key commits in call order, although it outlasts their timeout", () =>
  simulate({ seed: 1, buckets: { b: { mode: "strong" } } }, async ({ client }) => {
    const append = (nth: number): Promise<void> =>
      client.transact(
        async (tx) => {
          const log = (await tx.get("log", { bucket })).text() ?? "";
          await pause(50);
          tx.put("log", `${log}${nth} `, { bucket });
        },
        { timeoutMs: 1_000 },
      );
    await Promise.all(numbers(40).map(append));
    expect((await client.get("log", { bucket })).text()).toBe(`${numbers(40).join(" ")} `);
  }));
