// The adapters for Keyv, unstorage and express-session, each through its real library against three real nodes.
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import express from "express";
import session from "express-session";
import { Keyv } from "keyv";
import { Keyv as Keyv6 } from "keyv-6";
import { createStorage } from "unstorage";
import { describe, expect, onTestFinished, test } from "vitest";
import { createSessionStore } from "../../../src/client/adapters/express-session.ts";
import { KeyvQuorate } from "../../../src/client/adapters/keyv.ts";
import { quorateDriver } from "../../../src/client/adapters/unstorage.ts";
import type { KvClient } from "../../../src/client/client.ts";
import { eventually } from "../../support/eventually.ts";
import { useCluster } from "./use-cluster.ts";

declare module "express-session" {
  interface SessionData {
    colour: string;
  }
}

const HOUR_MS = 3_600_000;
const CENTURY_MS = 100 * 365 * 24 * HOUR_MS;
const TTL_HOURS_MAX = 10 * 366 * 24;
const bucket = "strong";
const cluster = useCluster({ [bucket]: { mode: "strong" } });

let prefixes = 0;
/** Options for keys that no other test uses. */
function isolatedOptions(): { client: KvClient; bucket: string; prefix: string } {
  return { client: cluster.client, bucket, prefix: `${(prefixes += 1)}/` };
}

async function expiryOf(key: string): Promise<number> {
  const reading = await cluster.client.get(key, { bucket });
  return Date.parse((reading.kind === "value" && reading.expiresAt) || "");
}

const hoursLeft = async (key: string): Promise<number> =>
  Math.round(((await expiryOf(key)) - Date.now()) / HOUR_MS);

async function collect<T>(items: AsyncIterable<T> | undefined): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items ?? []) all.push(item);
  return all;
}

test.each([
  [{ client: undefined }, "the option client takes a KvClient or its settings, not undefined"],
  [{ bucket: undefined }, "the option bucket takes the name of a bucket, not undefined"],
  [{ prefix: 7 }, "the option prefix takes a string, not the number 7"],
  [{ ttl: 60 }, "there is no option 'ttl': did you mean ttlSeconds?"],
  [{ ttlSeconds: 0 }, "the option ttlSeconds takes a positive number, not the number 0"],
])("the unstorage and express-session adapters reject the options %j", (wrong, message) => {
  const options = { ...isolatedOptions(), ...wrong } as never;
  expect(() => quorateDriver(options)).toThrow(new TypeError(message));
  expect(() => createSessionStore(session, options)).toThrow(new TypeError(message));
});

test("an exclusive adapter refuses an undefined prefix, but not an omitted one", () => {
  const { prefix: _, ...options } = isolatedOptions();
  const create = (others: object) => () => new KeyvQuorate({ ...options, ...others });
  expect(create({ exclusive: true, prefix: undefined })).toThrow("the option prefix");
  expect(create({ exclusive: true })).not.toThrow();
  expect(create({ prefix: undefined })).not.toThrow();
});

// The last column is what Keyv puts between a namespace and a key.
describe.each([
  ["Keyv 5", (store: KeyvQuorate, namespace: string) => new Keyv({ store, namespace }), ":"],
  // The calls that these tests make are the same in both versions.
  [
    "Keyv 6",
    (store: KeyvQuorate, namespace: string) => new Keyv6({ store, namespace }) as unknown as Keyv,
    "::",
  ],
])("%s", (_, createKeyv, separator) => {
  test("reads, writes and deletes one key or several", async () => {
    const keyv = createKeyv(new KeyvQuorate(isolatedOptions()), "app");
    await keyv.set("user/ü", { name: "Ada", photo: Buffer.from([0, 255]) });
    await keyv.setMany([{ key: "count", value: 0 }]);
    expect(await keyv.getMany(["user/ü", "none", "count"])).toEqual([
      { name: "Ada", photo: Buffer.from([0, 255]) },
      undefined,
      0,
    ]);
    expect(await keyv.hasMany(["count", "none"])).toEqual([true, false]);
    expect([await keyv.delete("count"), await keyv.delete("count")]).toEqual([true, false]);
  });

  test("a shared store never clears another namespace", async () => {
    const store = new KeyvQuorate(isolatedOptions());
    const [cache, sameCache] = [createKeyv(store, "cache"), createKeyv(store, "cache")];
    await cache.set("a", 1);
    await cache.clear();
    expect(await sameCache.get("a")).toBeUndefined();
    const users = createKeyv(store, "users");
    const errors: string[] = [];
    cache.on("error", (error: Error) => errors.push(error.message));
    await Promise.all([cache.set("a", 1), users.set("ada", 2)]);
    await cache.clear();
    expect(await users.get("ada")).toBe(2);
    // Keyv 6 keeps the namespace itself.
    expect([await cache.get("a"), errors.join().includes("create one for each")]).toEqual(
      separator === ":" ? [1, true] : [undefined, false],
    );
  });

  test("a shared store never iterates over another namespace", async () => {
    const store = new KeyvQuorate(isolatedOptions());
    const cache = createKeyv(store, "cache");
    const sameCache = createKeyv(store, "cache");
    await sameCache.set("a", 1);
    expect(await collect(cache.iterator?.(undefined))).toEqual([["a", 1]]);
    const users = createKeyv(store, "users");
    await users.set("ada", 2);
    expect(await collect(users.iterator?.(undefined))).toEqual([["ada", 2]]);
    const entries = await collect(cache.iterator?.(undefined)).catch(String);
    expect(JSON.stringify(entries)).toMatch(
      separator === ":" ? /create one for each/ : /^\[\["a",1]]$/,
    );
  });

  test("the namespace of a store's only Keyv can be changed", async () => {
    const keyv = createKeyv(new KeyvQuorate(isolatedOptions()), "before");
    keyv.namespace = "after";
    await keyv.set("a", 1);
    expect(await collect(keyv.iterator?.(undefined))).toEqual([["a", 1]]);
    await keyv.clear();
    expect(await keyv.get("a")).toBeUndefined();
  });

  test("iterates over and clears only its own namespace and prefix", async () => {
    const options = isolatedOptions();
    const own = createKeyv(new KeyvQuorate(options), "app");
    const others = [
      createKeyv(new KeyvQuorate(options), "app2"),
      createKeyv(new KeyvQuorate(isolatedOptions()), "app"),
    ];
    await own.set("a:b", "own");
    for (const other of others) await other.set("c", "other");
    expect(await collect(own.iterator?.(undefined))).toEqual([["a:b", "own"]]);
    await own.clear();
    expect(await own.get("a:b")).toBeUndefined();
    for (const other of others) expect(await other.get("c")).toBe("other");
  });

  test("a TTL in milliseconds expires the key in the cluster", async () => {
    const options = isolatedOptions();
    const keyv = createKeyv(new KeyvQuorate(options), "app");
    expect(await keyv.set("short", 1, 250.5)).toBe(true);
    await keyv.set("long", 1, 2 * HOUR_MS + 0.5);
    const stored = `${options.prefix}app${separator}`;
    expect(await hoursLeft(`${stored}long`)).toBe(2);
    await eventually(async () =>
      expect((await cluster.client.get(`${stored}short`, { bucket })).kind).toBe("absent"),
    );
  });

  test.each([Infinity, NaN, CENTURY_MS])(
    "set() stores the value even with the out-of-range TTL %d",
    async (ttl) => {
      const keyv = createKeyv(new KeyvQuorate(isolatedOptions()), "app");
      expect([await keyv.set("key", 1, ttl), await keyv.get("key")]).toEqual([true, 1]);
    },
  );

  test("bulk calls keep call order, and return what Keyv's default store returns", async () => {
    const keys = ["a", "b", "c"];
    const results = async (keyv: Keyv): Promise<unknown[]> => {
      const started: Promise<unknown>[] = [];
      for (const call of [
        () => keyv.setMany([...keys, "b"].map((key, value) => ({ key, value, ttl: HOUR_MS }))),
        () => keyv.delete("c"),
        () => keyv.getMany(keys),
        () => keyv.deleteMany(keys),
        () => keyv.set("c", "last"),
        () => keyv.hasMany(keys),
      ]) {
        started.push(call());
        // Keyv serialises a value asynchronously before it calls any store.
        await setImmediate();
      }
      return Promise.all(started);
    };
    expect(await results(createKeyv(new KeyvQuorate(isolatedOptions()), "app"))).toEqual(
      await results(createKeyv(new Map() as never, "app")),
    );
  });

  test("reports a missing bucket as an error event", async () => {
    const keyv = createKeyv(new KeyvQuorate({ ...isolatedOptions(), bucket: "missing" }), "app");
    const errors: unknown[] = [];
    keyv.on("error", (error) => errors.push(error));
    expect(await keyv.set("key", 1)).toBe(false);
    expect(errors).toMatchObject([{ code: "bucket-not-found" }]);
  });

  test("works in an lww bucket, where delete() returns true even for a missing key", async () => {
    const keyv = createKeyv(new KeyvQuorate({ ...isolatedOptions(), bucket: "default" }), "app");
    await keyv.set("key", 1, HOUR_MS + 1);
    expect([await keyv.get("key"), await keyv.delete("none")]).toEqual([1, true]);
  });

  test("disconnect closes only a client that the store has created", async () => {
    const client = { endpoints: cluster.processes.urls };
    const [shared, own] = [new KeyvQuorate(isolatedOptions()), new KeyvQuorate({ client, bucket })];
    for (const store of [shared, own]) await createKeyv(store, "app").disconnect();
    expect(await shared.get("key")).toBeUndefined();
    await expect(own.get("key")).rejects.toThrow("the client is closed");
  });
});

describe("unstorage", () => {
  test("stores JSON, text and bytes", async () => {
    const storage = createStorage({ driver: quorateDriver(isolatedOptions()) });
    await storage.setItems<object | string>([
      { key: "users/ada", value: { age: 36 } },
      { key: "empty", value: "" },
    ]);
    await storage.setItemRaw("photo", Buffer.from([0, 255]));
    expect(await storage.getItems(["users:ada", "empty", "none"])).toEqual([
      { key: "users:ada", value: { age: 36 } },
      { key: "empty", value: "" },
      { key: "none", value: null },
    ]);
    expect([...((await storage.getItemRaw("photo")) as Uint8Array)]).toEqual([0, 255]);
    expect(await storage.getItemRaw("none")).toBeNull();
    await storage.removeItem("photo");
    expect([await storage.hasItem("empty"), await storage.hasItem("photo")]).toEqual([true, false]);
  });

  test("getKeys() and clear() respect the base key and the mount point", async () => {
    const storage = createStorage();
    for (const base of ["one", "two"]) storage.mount(base, quorateDriver(isolatedOptions()));
    for (const key of ["one:a:1", "one:a:2:x", "one:ab", "two:a"]) await storage.setItem(key, 1);
    expect(await storage.getKeys("one:a")).toEqual(["one:a:1", "one:a:2:x"]);
    expect(await storage.getKeys("", { maxDepth: 1 })).toEqual(["one:ab", "two:a"]);
    await storage.clear("one");
    expect(await storage.getKeys()).toEqual(["two:a"]);
  });

  test("lists and clears more than a page of 1,000 keys", async () => {
    const storage = createStorage({
      driver: quorateDriver({ ...isolatedOptions(), bucket: "default" }),
    });
    await storage.setItems(Array.from({ length: 1001 }, (_, i) => ({ key: `${i}`, value: i })));
    expect(await storage.getKeys()).toHaveLength(1001);
    await storage.clear();
    expect(await storage.getKeys()).toEqual([]);
  });

  test("a TTL over the limit is clamped", async () => {
    const options = isolatedOptions();
    await quorateDriver(options).setItem("key", "v", { ttl: Infinity });
    expect(await hoursLeft(`${options.prefix}key`)).toBe(TTL_HOURS_MAX);
  });

  test("getKeys() reflects earlier setItem() and clear() calls that were not awaited", async () => {
    const storage = createStorage({ driver: quorateDriver(isolatedOptions()) });
    const writes = [storage.setItem("old", 1), storage.clear(), storage.setItem("new", 1)];
    expect(await storage.getKeys()).toEqual(["new"]);
    await Promise.all(writes);
  });

  test("an item's ttl overrides the driver's default TTL, and getMeta() returns it", async () => {
    const options = isolatedOptions();
    const storage = createStorage({ driver: quorateDriver({ ...options, ttlSeconds: 3600 }) });
    await storage.setItem("default", "abc");
    await storage.setItem("own", "abc", { ttl: 7200.0001 });
    await storage.setItem("none", "abc", { ttl: 0 });
    const hours = ["default", "own", "none"].map((key) => hoursLeft(options.prefix + key));
    // NaN: no expiry.
    expect(await Promise.all(hours)).toEqual([1, 2, NaN]);
    const meta = await storage.getMeta("own");
    expect({ ...meta }).toEqual({
      size: 3,
      mtime: expect.any(Date),
      // Within 500 s.
      ttl: expect.closeTo(7200, -3),
    });
  });
});

describe("express-session", () => {
  /** An application with one logged-in user, whose session has the colour red. Requests return the session's colour. */
  async function startLoggedInApp(cookie: session.CookieOptions = { maxAge: HOUR_MS }) {
    const options = isolatedOptions();
    const store = createSessionStore(session, options);
    const app = express();
    const errors: unknown[] = [];
    app.use(session({ store, secret: "test", cookie, resave: false, saveUninitialized: false }));
    app.get("/slow", (_request, _response, next) => void app.emit("waiting", next));
    app.get("/logout", (request, response) => request.session.destroy(() => response.end()));
    app.use((request, response) => {
      const { colour, hours } = request.query;
      if (typeof colour === "string") request.session.colour = colour;
      if (hours !== undefined) request.session.cookie.maxAge = Number(hours) * HOUR_MS;
      response.send(request.session.colour ?? "no session");
    });
    app.use(
      ((error, _request, _response, _next) =>
        void errors.push(error)) satisfies express.ErrorRequestHandler,
    );
    const server = app.listen(0, "127.0.0.1");
    await once(server, "listening");
    onTestFinished(async () => {
      await promisify(server.close.bind(server))();
      expect(errors).toEqual([]);
    });

    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const login = await fetch(`${url}/?colour=red`);
    await login.text();
    const headers = { cookie: login.headers.get("set-cookie")?.split(";")[0] ?? "" };
    const get = async (path: string): Promise<string> =>
      (await fetch(url + path, { headers })).text();
    // Starts a request that loads the session and then waits. The returned function lets it finish.
    const startSlow = async (query = ""): Promise<() => Promise<string>> => {
      const response = get(`/slow${query}`);
      const [next] = (await once(app, "waiting")) as [() => void];
      return () => (next(), response);
    };
    const [key] = (await cluster.client.listPage({ bucket, prefix: options.prefix })).keys;
    return {
      store,
      get,
      startSlow,
      key: String(key),
      id: String(key).slice(options.prefix.length),
    };
  }

  test("a request renews the session for the cookie's lifetime", async () => {
    const { store, get, key, id } = await startLoggedInApp();
    // Shorten the TTL, so that the renewal is visible.
    await cluster.client.touch(key, { bucket, ttlSeconds: 600 });
    expect(await get("/")).toBe("red");
    expect(await hoursLeft(key)).toBe(1);
    const loaded = await promisify(store.load.bind(store))(id);
    expect(loaded?.cookie.expires?.getTime()).toBe(await expiryOf(key));
  });

  test.for([100, 0.1])(
    "a request that only sets the lifetime to %d h keeps that for later ones",
    async (hours) => {
      const { get, key } = await startLoggedInApp();
      await get(`/?hours=${hours}`);
      expect(await get("/")).toBe("red");
      expect(await hoursLeft(key)).toBe(Math.round(hours));
    },
  );

  test("a session whose cookie has no expiry lasts a day", async () => {
    const { get, key } = await startLoggedInApp({});
    expect(await hoursLeft(key)).toBe(24);
    await get("/");
    expect(await hoursLeft(key)).toBe(24);
  });

  test("a slow request does not undo another request's change to the session's data or lifetime", async () => {
    const { get, startSlow, key } = await startLoggedInApp();
    const finish = await startSlow();
    await get("/?colour=blue&hours=48");
    await cluster.client.touch(key, { bucket, ttlSeconds: 600 });
    expect(await finish()).toBe("red");
    expect(await hoursLeft(key)).toBe(48);
    expect(await get("/")).toBe("blue");
  });

  test.each([
    ["touch", ""],
    ["save", "?colour=blue"],
  ])(
    "a slow request does not undo a concurrent logout when it finally calls %s() on the session",
    async (_, query) => {
      const { get, startSlow } = await startLoggedInApp();
      const finish = await startSlow(query);
      await get("/logout");
      await finish();
      expect(await get("/")).toBe("no session");
    },
  );

  test("a cookie or ttlSeconds over the TTL limit is clamped", async () => {
    const { get, key } = await startLoggedInApp({ maxAge: CENTURY_MS });
    expect([await get("/"), await hoursLeft(key)]).toEqual(["red", TTL_HOURS_MAX]);
    const options = isolatedOptions();
    const store = createSessionStore(session, { ...options, ttlSeconds: Infinity });
    await promisify(store.set)("id", { cookie: { originalMaxAge: null }, colour: "red" });
    expect(await hoursLeft(`${options.prefix}id`)).toBe(TTL_HOURS_MAX);
  });

  test("set() ignores changes made to the session object after the call", async () => {
    const store = createSessionStore(session, isolatedOptions());
    const data = { cookie: { originalMaxAge: null }, colour: "red" };
    store.destroy("id");
    store.set("id", data);
    data.colour = "blue";
    expect(await promisify(store.get)("id")).toMatchObject({ colour: "red" });
  });

  test("touch() with a stale copy of the session renews the expiry, and a get() right behind it sees that", async () => {
    const { store, get, key, id } = await startLoggedInApp();
    const stale = await promisify(store.get)(id);
    await get("/?colour=blue");
    await cluster.client.touch(key, { bucket, ttlSeconds: 600 });
    store.touch(id, stale as session.SessionData);
    const expires = (await promisify(store.get)(id))?.cookie.expires;
    expect(new Date(expires ?? 0).getTime()).toBeGreaterThan(Date.now() + HOUR_MS / 2);
  });

  test("all() returns the expiry date that the last touch has set", async () => {
    const { store, key, id } = await startLoggedInApp();
    await cluster.client.touch(key, { bucket, ttlSeconds: 600 });
    const expires = new Date(await expiryOf(key)).toISOString();
    expect(await promisify(store.all)()).toMatchObject({ [id]: { cookie: { expires } } });
  });

  test("all(), length() and clear() affect only the store's own sessions", async () => {
    const [{ store, get, id }, other] = [await startLoggedInApp(), await startLoggedInApp()];
    expect(await promisify(store.all)()).toMatchObject({ [id]: { colour: "red" } });
    expect(await promisify(store.length)()).toBe(1);
    await promisify(store.clear)();
    expect([await get("/"), await other.get("/")]).toEqual(["no session", "red"]);
  });

  test("in an lww bucket, touch() fails with an error that asks for a strong bucket", async () => {
    const store = createSessionStore(session, { ...isolatedOptions(), bucket: "default" });
    const data = { cookie: { originalMaxAge: null }, colour: "red" };
    await expect(promisify(store.touch)("id", data)).rejects.toThrow("strong");
  });
});
