// Two tenants share buckets. Several tests repeat a mistake that another store has had to fix, and name its report.
import session from "express-session";
import { Keyv } from "keyv";
import { promisify } from "node:util";
import { createStorage } from "unstorage";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { createSessionStore } from "../../../../src/client/adapters/express-session.ts";
import { KeyvQuorate } from "../../../../src/client/adapters/keyv.ts";
import { quorateDriver } from "../../../../src/client/adapters/unstorage.ts";
import { KvClient } from "../../../../src/client/client.ts";
import { base64url, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { eventually } from "../../../support/eventually.ts";
import { needs } from "../../../support/needs.ts";
import { startCluster } from "../../../support/processes/cluster.ts";
import { kv } from "../../../support/processes/shell.ts";
import { NGINX } from "../../../support/proxy/proxy-programs.ts";
import { startProxy } from "../../../support/proxy/proxy.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { bearer, exitWith, kvAt, printed, statusOf } from "../support.ts";

const FORBIDDEN = { code: "forbidden" };
const bucket = "carts";

const cluster = await startCluster({ nodes: 1, nodeOptions: { drainNoticeMs: "0" } });
const n1 = cluster.node("n1");
const ada = await printed(
  kv(["user", "add", "ada", "--role", "operator", "--enable", "-e", n1.url]),
);
const clients: KvClient[] = [];
const operator = clientOf(ada);
const { admin } = operator;
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await cluster.stop();
});
await admin.putBucket(bucket, { mode: "strong", changes: "on" });
const tokens = { acme: await addTenant("acme"), globex: await addTenant("globex") };
const [acme, globex] = [clientOf(tokens.acme), clientOf(tokens.globex)];
await globex.put("globex/1", "secret", { bucket });
await operator.put("acme-corp/1", "secret", { bucket });

function clientOf(token: string, url = n1.url): KvClient {
  const client = new KvClient({ endpoints: url, token, timeoutMs: 30_000 });
  clients.push(client);
  return client;
}

async function addTenant(name: string): Promise<string> {
  return (await admin.addUser(name, { grants: [`write:${bucket}/${name}/`] })).token ?? "";
}

function request(token: string, target: string, init: RequestInit = {}): Promise<Response> {
  return fetch(n1.url + target, {
    ...init,
    headers: { ...bearer(token), ...(init.headers as object) },
  });
}

async function post(target: string, body: unknown): Promise<[number, string]> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const response = await request(tokens.acme, target, { method: "POST", body: text });
  return [response.status, await response.text()];
}

describe("a tenant stays within its prefix", () => {
  test("one foreign key fails a whole transaction, and none can be nested (etcd GHSA-rfx7-8w68-q57q)", async () => {
    const [own, foreign] = ["acme/t", "globex/1"].map((key) => ({
      op: "put",
      bucket,
      key,
      value: "v",
    }));
    expect((await post("/v1/transaction", { operations: [own, foreign] }))[0]).toBe(403);
    const nested = { operations: [{ ...own, operations: [foreign] }] };
    expect((await post("/v1/transaction", nested))[0]).toBe(400);
    expect((await acme.get("acme/t", { bucket })).kind).toBe("absent");
  });

  test("a failed condition or increment tells nothing of a foreign key (etcd CVE-2026-44283)", async () => {
    for (const fields of [
      { op: "check", ifNoneMatch: "*" },
      { op: "increment", max: 0 },
    ]) {
      const [status, text] = await post("/v1/transaction", {
        operations: [{ ...fields, bucket, key: "globex/1" }],
      });
      expect([status, /"(etag|value)"/.test(text)]).toEqual([403, false]);
    }
  });

  test("a range needs an end within the prefix (etcd GHSA-xg4h-6gfc-h4m8)", async () => {
    const status = (range: string) => statusOf(n1, tokens.acme, `/v1/kv/${bucket}/?${range}`);
    const refused = [
      "start=acme/",
      "from=acme/",
      "end=acme/z",
      "start=acme/&end=acme1",
      "prefix=acme",
    ];
    const served = [
      "start=acme/&end=acme0",
      "start=acme/a&end=acme/b&reverse",
      "prefix=acme/&from=acme/k",
    ];
    for (const range of refused) expect([range, await status(range)]).toEqual([range, 403]);
    for (const range of served) expect([range, await status(range)]).toEqual([range, 200]);
  });

  test("the holders of foreign locks and registrations stay hidden (etcd CVE-2023-32082)", async () => {
    await using _lock = await globex.lock("globex/lock", { bucket });
    await using _instance = await globex.register("globex", "a", "10.0.0.1", { bucket });
    for (const name of ["globex/lock", "globex/free"])
      await expect(acme.lock(name, { bucket })).rejects.toMatchObject(FORBIDDEN);
    await expect(acme.discover("globex", { bucket }).next()).rejects.toMatchObject(FORBIDDEN);
  });

  test("another user's cursor, page or idempotency key opens nothing (etcd issue 22065)", async () => {
    await globex.put("globex/2", "secret", { bucket });
    for (const [target, name] of [
      [`/v1/kv/${bucket}/?limit=1&prefix=`, "cursor"],
      [`/v1/changes/${bucket}?limit=1&prefix=`, "since"],
    ] as const) {
      const page = await request(tokens.globex, `${target}globex/`);
      const { cursor } = (await page.json()) as { cursor: string };
      const next = (token: string, prefix: string) =>
        statusOf(n1, token, `${target}${prefix}&${name}=${cursor}`);
      expect(
        await Promise.all([
          next(tokens.globex, "globex/"),
          next(tokens.acme, "globex/"),
          next(tokens.acme, "acme/"),
        ]),
      ).toEqual([200, 403, 400]);
    }
    const init = { method: "POST", headers: { "idempotency-key": "1" } };
    const increment = async (token: string, key: string) =>
      (await request(token, `/v1/kv/${bucket}/${key}?increment=1`, init)).status;
    expect(await increment(tokens.globex, "globex/n")).toBe(200);
    expect([
      await increment(tokens.acme, "globex/n"),
      await increment(tokens.acme, "acme/n"),
    ]).toEqual([403, 200]);
  });

  test("a prefix delete above the grant deletes nothing (Consul CVE-2019-12291)", async () => {
    await acme.put("acme/d/1", "v", { bucket });
    await expect(acme.deletePrefix("acme", { bucket })).rejects.toMatchObject(FORBIDDEN);
    await expect(acme.deletePrefix("", { bucket, all: true })).rejects.toMatchObject(FORBIDDEN);
    expect((await operator.get("acme-corp/1", { bucket })).kind).toBe("value");
    expect(await acme.deletePrefix("acme/d/", { bucket })).toMatchObject({ deleted: 1 });
  });

  test("a listing of everything is refused, and names the way down (Redis issue 8152, Consul issue 8951, Vault issue 5362)", async () => {
    const refusal = { code: "forbidden", data: { prefixes: ["acme/"] } };
    await expect(acme.listPage({ bucket, delimiter: "/" })).rejects.toMatchObject(refusal);
    await expect(acme.changesPage(bucket, {})).rejects.toMatchObject(refusal);
  });

  test("of a repeated key or prefix, the one that is checked is the one that is used (Redis pull request 15478)", async () => {
    const key64 = base64url(utf8("globex/1"));
    for (const fields of [`"key":"acme/1","key":"globex/1"`, `"key":"acme/1","key64":"${key64}"`]) {
      const [, text] = await post(
        "/v1/batch",
        `{"operations":[{"op":"get","bucket":"${bucket}",${fields}}]}`,
      );
      expect(text).toMatch(/"status":40[03]/);
    }
    for (const query of ["prefix=acme/&prefix=globex/", "prefix=acme/&start=globex/"])
      expect(await statusOf(n1, tokens.acme, `/v1/kv/${bucket}/?${query}`)).toBe(400);
  });

  test("a key is bytes, not a path or a pattern", async () => {
    expect((await acme.get("acme/../globex/1", { bucket })).kind).toBe("absent");
    for (const key of ["Acme/1", "/acme/1", "acme", "acme%2F1", "globex/../acme/1"])
      await expect(acme.get(key, { bucket }), key).rejects.toMatchObject(FORBIDDEN);
  });

  test("its backup fails instead of passing for the whole bucket, and its status works", async () => {
    const run = kvAt(n1, tokens.acme);
    expect(await run(`backup create ${temporaryFolder()}/backup`)).toMatchObject(
      exitWith(7, "'acme/'"),
    );
    expect(await printed(run("bucket ls"))).toContain(bucket);
    await printed(run("status"));
  });

  test("a full bucket does not tell it the size", async () => {
    await admin.putBucket("full", {});
    await operator.put("globex/1", "v".repeat(4_321), { bucket: "full" });
    await admin.putBucket("full", { quotaBytes: 2_048 });
    const { token = "" } = await admin.addUser("late", { grants: ["write:full/late/"] });
    await expect(clientOf(token).put("late/1", "v", { bucket: "full" })).rejects.toThrow(
      /^\D*2048\D*$/,
    );
    expect((await kvAt(n1, token)("status")).stdout.toString()).not.toContain("quota");
  });

  test("a narrower grant ends an open watch, feed and wait for a lock", async () => {
    const token = await addTenant("initech");
    const lock = await operator.lock("initech/lock", { bucket });
    const feed = (prefix: string) =>
      request(token, `/v1/changes/${bucket}?since=now&prefix=${prefix}`, {
        headers: { accept: "text/event-stream" },
      });
    const waiting = [
      request(token, `/v1/kv/${bucket}/initech/k?wait&timeout=30000`),
      request(token, `/v1/changes/${bucket}?since=now&prefix=initech/&wait&timeout=30000`),
      request(token, `/v1/kv/${bucket}/initech/lock?wait&ttl=60&timeout=30000`, {
        method: "PUT",
        headers: { "if-none-match": "*" },
      }),
    ];
    const [wide, narrow] = [await feed("initech/"), await feed("initech/public/")];
    await admin.changeUser("initech", { grants: [`write:${bucket}/initech/public/`] });
    for (const key of ["initech/k", "initech/public/k"]) await operator.put(key, "v", { bucket });
    await lock.release();
    expect((await Promise.all(waiting)).map(({ status }) => status)).toEqual([403, 403, 403]);
    expect(await wide.text()).toMatch(/^(?![^]*initech\/k)[^]*"forbidden"/);
    let events = "";
    for await (const chunk of narrow.body?.pipeThrough(new TextDecoderStream()) ?? [])
      if ((events += chunk).includes("initech/public/k")) break;
    expect(events).toContain("initech/public/k");
  });
});

test.for(["a node", "nginx"])(
  "the adapters, locks, discovery, a live copy and kv export need only a prefix grant, through %s",
  async (way, { skip }) => {
    let { url } = n1;
    if (way === "nginx") {
      if (!needs("nginx")) skip();
      const proxy = await startProxy(NGINX, { upstreams: [new URL(url).host] });
      onTestFinished(() => proxy.stop());
      ({ url } = proxy);
    }
    const name = way.replace(" ", "-");
    const token = await addTenant(name);
    const client = clientOf(token, url);
    const options = (part: string) => ({ client, bucket, prefix: `${name}/${part}/` });

    const keyv = new Keyv({ store: new KeyvQuorate(options("keyv")), throwOnErrors: true });
    await keyv.set("k", 1);
    expect(await keyv.get("k")).toBe(1);
    await keyv.clear();
    expect(await keyv.get("k")).toBeUndefined();

    const storage = createStorage({ driver: quorateDriver(options("files")) });
    await storage.setItem("a:b", 1);
    expect(await storage.getKeys()).toEqual(["a:b"]);
    await storage.clear();

    const store = createSessionStore(session, options("sessions"));
    await promisify(store.set.bind(store))("id", {
      cookie: { originalMaxAge: 60_000 },
    } as session.SessionData);
    expect(await promisify(store.length.bind(store))()).toBe(1);
    await promisify(store.clear.bind(store))();

    await using _instance = await client.register(name, "instance", "10.0.0.1", { bucket });
    for await (const instances of client.discover(name, { bucket }))
      if (instances.length > 0) break;

    using copy = client.liveCopy(bucket, { prefix: `${name}/` });
    await copy.ready;
    await client.lock(`${name}/lock`, { bucket }, () => client.put(`${name}/k`, "v", { bucket }));
    await eventually(() => expect(copy.get(`${name}/k`)).toBeDefined());

    const run = kvAt({ url }, token);
    expect(await printed(run(`export - -b ${bucket} --prefix ${name}/`))).toContain(`"${name}/k"`);
    expect(await run(`export - -b ${bucket}`)).toMatchObject(exitWith(7, `the prefix '${name}/'`));
  },
);

describe("a service manages tenants", () => {
  test("concurrent callers lose none of each other's changes", async () => {
    const names = Array.from({ length: 40 }, (_, at) => `t${at}`);
    const added = await Promise.all(names.map(addTenant));
    for (const [at, token] of added.entries())
      expect(await statusOf(n1, token, `/v1/kv/${bucket}/t${at}/k`)).toBe(404);
    const grants = names.slice(0, 6).map((name) => `read:${bucket}/shared/${name}/`);
    await Promise.all(grants.map((grant) => admin.changeUser("t0", { addGrants: [grant] })));
    expect((await admin.user("t0"))?.grants?.toSorted()).toEqual([
      ...grants,
      `write:${bucket}/t0/`,
    ]);
    const twice = await Promise.allSettled([addTenant("twice"), addTenant("twice")]);
    expect(twice.flatMap((it) => (it.status === "rejected" ? [it.reason] : []))).toMatchObject([
      { code: "user-exists" },
    ]);
    await Promise.all(names.map((name) => admin.removeUser(name)));
    await expect(admin.removeUser("t0")).rejects.toMatchObject({ code: "user-not-found" });
  });

  test("a delayed request does not bring back a removed user", async () => {
    const { revision } = await admin.exportUser("a/b ?");
    await admin.addUser("a/b ?", { role: "reader", buckets: [bucket] });
    const delayed = { revision, user: (await admin.exportUser("a/b ?")).user };
    await admin.replaceUser("a/b ?", delayed);
    await admin.removeUser("a/b ?");
    await expect(admin.replaceUser("a/b ?", delayed)).rejects.toMatchObject({
      code: "users-changed",
    });
  });

  test("a change of one user neither refills another's rate limit nor takes its token", async () => {
    const limited = await admin.addUser("limited", {
      grants: [`read:${bucket}`],
      requestsPerSecond: 1,
    });
    const { token = "" } = limited;
    const body = JSON.stringify({
      operations: Array.from({ length: 256 }, () => ({ op: "get", bucket, key: "k" })),
    });
    await request(token, "/v1/batch", { method: "POST", body });
    await addTenant("later");
    expect(await statusOf(n1, token, `/v1/kv/${bucket}/k`)).toBe(429);
    await expect(admin.replaceUser("thief", await admin.exportUser("limited"))).rejects.toThrow(
      "the same token",
    );
  });

  test("nothing is granted by omission, and the last operator stays", async () => {
    for (const settings of [
      {},
      { role: "writer" },
      { grants: ["write:carts/"] },
      { grants: ["write:carts/a"] },
    ] as const)
      await expect(admin.addUser("u", settings)).rejects.toThrow(TypeError);
    await expect(admin.removeUser("ada")).rejects.toThrow("no operator");
  });

  test("kv lists and checks grants, and keeps a granted bucket", async () => {
    const run = kvAt(n1, ada);
    expect(await printed(run("user ls"))).toMatch(/^acme +writer +token .*write:carts\/acme\/$/m);
    expect(await printed(run("user check acme read:carts/acme/1"))).toBe(
      "yes: by the grant write:carts/acme/",
    );
    const refused = await run(`user check acme read:carts/acme-corp/1 -e ${n1.url}`);
    expect(refused).toMatchObject({ exitCode: 9, stderr: "" });
    expect(await run(`bucket rm ${bucket} --yes`)).toMatchObject(exitWith(4, "granted to 'acme'"));
  });
});
