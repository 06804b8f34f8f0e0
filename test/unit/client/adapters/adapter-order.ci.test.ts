// The adapters let Keyv, unstorage and express-session store their data in Quorate. Callers may not
// await each call, so the adapters queue the calls for each key.
import { promisify } from "node:util";
import session from "express-session";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createSessionStore } from "../../../../src/client/adapters/express-session.ts";
import { KeyvQuorate } from "../../../../src/client/adapters/keyv.ts";
import { quorateDriver } from "../../../../src/client/adapters/unstorage.ts";
import { KvClient, type ListOptions } from "../../../../src/client/client.ts";
import { FakeNode, storesValues } from "../../../support/fakes/fake-node.ts";

const bucket = "b";
/** The stand-in for the client stores no content types. */
const exclusive = true;
const KEYS = ["a", "b", "c"];

interface Calls {
  readonly get: (key: string) => Promise<unknown>;
  readonly set: (key: string, value: string) => Promise<unknown>;
  readonly delete: (key: string) => Promise<unknown>;
  readonly clear: () => Promise<unknown>;
}

const ADAPTERS: Record<string, (client: KvClient) => Calls> = {
  keyv: (client) => new KeyvQuorate({ client, bucket, exclusive }),
  unstorage: (client) => {
    const { getItem, setItem, removeItem, clear } = quorateDriver({ client, bucket, exclusive });
    return { get: getItem, set: setItem, delete: removeItem, clear };
  },
  "express-session": (client) => {
    const store = createSessionStore(session, { client, bucket, exclusive });
    return {
      // The test's value is stored as the session's cookie path.
      get: async (id) => (await promisify(store.get)(id))?.cookie.path,
      set: (id, path) => promisify(store.set)(id, { cookie: { path } } as session.SessionData),
      delete: (id) => promisify(store.destroy)(id),
      clear: promisify(store.clear),
    };
  },
};

/** A client whose requests take effect, and return, in the order that the scheduler picks. */
function reorderingClient(scheduler: fc.Scheduler, stored: Map<string, string>): KvClient {
  const request = async <T>(apply: () => T): Promise<T> => {
    await scheduler.schedule(Promise.resolve());
    return scheduler.schedule(Promise.resolve(apply()));
  };
  return {
    admin: { bucket: () => request(() => ({ mode: "lww", n: 3, r: 2, w: 2 })) },
    async get(key: string) {
      const text = await request(() => stored.get(key));
      return {
        kind: text ? "value" : "absent",
        text: () => text,
        json: () => JSON.parse(text ?? ""),
      };
    },
    put: (key: string, value: string) => request(() => stored.set(key, value)),
    delete: (key: string) => request(() => ({ removed: stored.delete(key) })),
    listPage({ cursor = "0" }: ListOptions) {
      const [key = "", next] = KEYS.slice(Number(cursor));
      const following = next === undefined ? undefined : `${Number(cursor) + 1}`;
      return request(() => ({ keys: stored.has(key) ? [key] : [], cursor: following }));
    },
  } as unknown as KvClient;
}

// Random [call, key] pairs. "set" is twice as likely, and "pause" lets pending requests progress.
const STEPS = fc.array(
  fc.tuple(
    fc.constantFrom("get", "set", "set", "delete", "clear", "pause"),
    fc.constantFrom(...KEYS),
  ),
  { maxLength: 30, size: "max" },
);

test.each(Object.entries(ADAPTERS))(
  "the %s adapter applies calls in call order even if they are not awaited",
  async (_, adapterOf) => {
    const property = fc.property(fc.scheduler(), STEPS, async (scheduler, steps) => {
      const [stored, model] = [new Map<string, string>(), new Map<string, string>()];
      const adapter = adapterOf(reorderingClient(scheduler, stored));
      const writes: Promise<unknown>[] = [];
      const reads: Promise<unknown>[] = [];
      const expected: unknown[] = [];
      const read = (key: string): void => {
        reads.push(adapter.get(key).then((value) => value ?? undefined));
        expected.push(model.get(key));
      };
      for (const [index, [step, key]] of steps.entries()) {
        if (step === "pause") await scheduler.waitFor(scheduler.schedule(Promise.resolve()));
        else if (step === "get") read(key);
        else {
          writes.push(step === "clear" ? adapter.clear() : adapter[step](key, `v${index}`));
          model[step](key, `v${index}`);
        }
      }
      await scheduler.waitFor(Promise.all(writes));
      for (const key of KEYS) read(key);
      expect(await scheduler.waitFor(Promise.all(reads))).toEqual(expected);
    });
    await fc.assert(property);
  },
);

test.each(Object.entries(ADAPTERS))(
  "closing the client waits for the queued calls of the %s adapter",
  async (_, adapterOf) => {
    await using node = await FakeNode.open(storesValues());
    const client = new KvClient({ endpoints: [node.url] });
    const adapter = adapterOf(client);
    const calls = Promise.all([adapter.set("k", "1"), adapter.delete("k"), adapter.set("k", "2")]);
    await client.close();
    expect(node.requests.map(({ method }) => method)).toEqual(["PUT", "DELETE", "PUT"]);
    await calls;
  },
);

test.for([true, false])(
  "of several concurrent set() calls on one key, the Keyv adapter sends only the last valid one (ordered: %s)",
  async (ordered) => {
    await using node = await FakeNode.open(storesValues());
    await using client = new KvClient({ endpoints: [node.url], ordered });
    const store = new KeyvQuorate({ client, bucket });
    await store.set("other", "first");
    const values = ["one", "two", "last", "v".repeat(2 ** 25)];
    const sets = values.map((value) => store.set("k", value).catch(({ code }) => code));
    expect(await Promise.all(sets)).toEqual([true, true, true, "value-too-large"]);
    expect(node.requests.map(({ body }) => String(body))).toEqual(["first", "last"]);
  },
);

test("the Keyv adapter's sets of one key, and the gets between them, take one request", async () => {
  await using node = await FakeNode.open(storesValues());
  await using client = new KvClient({ endpoints: [node.url] });
  const store = new KeyvQuorate({ client, bucket });
  await store.set("other", "first");
  const calls = ["1", "2"].flatMap((value) => [store.set("k", value), store.get("k")]);
  expect([await Promise.all(calls), node.requests.length]).toEqual([[true, "1", true, "2"], 2]);
});

test("if the Keyv adapter merges set() calls into one request and it fails, all of those calls fail", async () => {
  await using client = new KvClient({ endpoints: [await FakeNode.closedUrl()], attemptsMax: 1 });
  const store = new KeyvQuorate({ client, bucket });
  const results = await Promise.allSettled(["1", "2", "3"].map((value) => store.set("k", value)));
  expect(results.map(({ status }) => status)).toEqual(["rejected", "rejected", "rejected"]);
});
