// Which keys an adapter lists and clears, in a bucket that it shares.
import { promisify } from "node:util";
import session from "express-session";
import { expect, test } from "vitest";
import { createSessionStore } from "../../../src/client/adapters/express-session.ts";
import type { AdapterOptions } from "../../../src/client/adapters/key-space.ts";
import { KeyvQuorate } from "../../../src/client/adapters/keyv.ts";
import { quorateDriver } from "../../../src/client/adapters/unstorage.ts";
import { useCluster } from "./use-cluster.ts";

const SESSION = { cookie: { originalMaxAge: null } };

interface Adapter {
  readonly set: (key: string) => Promise<unknown>;
  readonly get: (key: string) => Promise<unknown>;
  readonly keys: () => Promise<unknown[]>;
  readonly clear: () => Promise<unknown>;
}

function sessions(options: AdapterOptions): Adapter {
  const store = createSessionStore(session, options);
  return {
    set: (id) => promisify(store.set)(id, SESSION as session.SessionData),
    get: promisify(store.get),
    keys: async () => Object.keys((await promisify(store.all)()) ?? {}),
    clear: promisify(store.clear),
  };
}

function keyv(options: AdapterOptions): Adapter {
  const store = new KeyvQuorate(options);
  return {
    set: (key) => store.set(key, '{"value":1}'),
    get: (key) => store.get(key),
    keys: () => Array.fromAsync(store.iterator(), ([key]) => key),
    clear: () => store.clear(),
  };
}

function unstorage(options: AdapterOptions): Adapter {
  const { setItem, getItem, getKeys, clear } = quorateDriver(options);
  return { set: (key) => setItem(key, "1"), get: getItem, keys: getKeys, clear };
}

/** `unmarked` is an entry as release 0.11.0 stored it. */
const KINDS = [
  { bucket: "sessions", open: sessions, unmarked: SESSION, isRecognisable: true },
  { bucket: "keyv", open: keyv, unmarked: '{"value":1}', isRecognisable: true },
  { bucket: "unstorage", open: unstorage, unmarked: "1", isRecognisable: false },
];
const cluster = useCluster(
  Object.fromEntries(KINDS.map(({ bucket }) => [bucket, { mode: "strong" } as const])),
);

async function emptied(bucket: string) {
  const { client } = cluster;
  await client.deletePrefix("", { bucket, all: true });
  const stored = async () => (await client.listPage({ bucket })).keys;
  return { client, options: { client, bucket }, stored };
}

test.for(KINDS)(
  "$bucket lists and clears no key of the application or another adapter",
  async ({ bucket, open }) => {
    const { client, options, stored } = await emptied(bucket);
    await client.put("order", { paid: true }, { bucket });
    await client.put("text", "hello", { bucket });
    const [own, one, ten] = ["", "t1", "t10"].map((prefix) => open({ ...options, prefix }));
    for (const adapter of [own, one, ten]) await adapter?.set("a");
    expect([await own?.keys(), await one?.keys()]).toEqual([["a"], ["a"]]);
    expect(await one?.get("0a")).toBeFalsy();
    // A call during a clear first deletes its key, if that is the adapter's.
    await Promise.all([one?.clear(), own?.clear(), own?.get("order")]);
    expect(await stored()).toEqual(["order", "t10a", "text"]);
  },
);

test.for(KINDS)(
  "$bucket reads entries without a mark, and clears those that must be its own",
  async (kind) => {
    const { bucket, open, unmarked, isRecognisable } = kind;
    const { client, options, stored } = await emptied(bucket);
    for (const key of ["a", "app/a", "t10a"]) await client.put(key, unmarked, { bucket });
    const [bare, app, one] = ["", "app/", "t1"].map((prefix) => open({ ...options, prefix }));
    expect([await bare?.get("a"), await app?.get("a"), await one?.get("0a")]).toEqual(
      Array(3).fill(expect.anything()),
    );
    await Promise.all([app?.clear(), one?.clear()]);
    expect(await stored()).toEqual(["a", "t10a"]);
    expect(await bare?.keys()).toEqual(isRecognisable ? ["a", "t10a"] : []);
    await open({ ...options, exclusive: true }).clear();
    expect(await stored()).toEqual([]);
  },
);

test("a session store's length includes the keys of others only if it is exclusive", async () => {
  const { client, options } = await emptied("sessions");
  const shared = { ...options, prefix: "app/" };
  await sessions(shared).set("a");
  for (const key of ["app/b", "other"]) await client.put(key, "text", { bucket: "sessions" });
  const stores = [false, true].map((exclusive) =>
    createSessionStore(session, { ...shared, exclusive }),
  );
  expect(await Promise.all(stores.map((store) => promisify(store.length)()))).toEqual([1, 2]);
});
