// What users do with docs/openapi.yaml: lint it, generate a client, and call a real cluster with it.
import { randomBytes } from "node:crypto";
import { readFile, rm, writeFile, mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { build } from "esbuild";
import { Agent, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hashOfToken } from "../../../src/client/user-admin.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { run } from "../../support/processes/run.ts";
import { PROJECT } from "../../support/project.ts";
import { usersFile } from "../users/support.ts";
import { API, expectNone, GeneratedClient, loadSdk, type Sdk } from "./generated-client.ts";
import { openTools, type Tool } from "./tools.ts";

const DOCUMENT = join(PROJECT, "docs/openapi.yaml");
/** Only ends a hang: no test here depends on a request being quick. */
const PATIENT = { requestTimeoutMs: "30000", drainNoticeMs: "0" };
const SETUP_TIMEOUT_MS = 300_000;

let folder: string;
let tool: Tool;
let sdk: Sdk;
beforeAll(async () => {
  folder = await mkdtemp(folderPrefix("test"));
  tool = await openTools(folder);
  await tool("openapi-ts", "-i", DOCUMENT, "-o", "quorate");
  sdk = await loadSdk(join(folder, "quorate"));
}, SETUP_TIMEOUT_MS);
afterAll(() => rm(folder, { recursive: true, force: true }));

test("Redocly's recommended rules find only what is intended", async () => {
  const { problems } = JSON.parse(await tool("redocly", "lint", "--format=json", DOCUMENT)) as {
    problems: { message: string }[];
  };
  expect(problems.map(({ message }) => message)).toEqual([
    // The slash is what makes this path a listing.
    "`/v1/kv/{bucket}/` should not have a trailing slash.",
    // Any path can return these, so no operation lists them.
    'Component: "Problem405" is never used.',
    'Component: "Problem502" is never used.',
  ]);
});

test("the manual's example compiles against the generated types, and runs", async () => {
  const { file, shop } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { ...PATIENT, users: file } });
  const page = await readFile(join(PROJECT, "docs/reference/http.md"), "utf8");
  const example = (/## Generate a client[^]*?```ts\n([^]*?)```/.exec(page)?.[1] ?? "")
    .replace("http://127.0.0.1:7080", cluster.node("n1").url)
    .replace("TOKEN", shop);
  const [source, outfile] = [join(folder, "example.ts"), join(folder, "example.mjs")];
  await writeFile(source, example);
  expect(await tool("tsc", "--noEmit", "--strict", "--module", "preserve", source)).toBe("");
  await build({ entryPoints: [source], outfile, bundle: true, format: "esm" });
  expect(run(process.execPath, outfile)).toBe("hello\n");
});

/** Calls each operation that only reads, with whatever result the node's state gives. */
async function readEverything(client: GeneratedClient, buckets: readonly string[]): Promise<void> {
  const reads = API.operations.filter(
    ({ method, id }) => method === "GET" && !/Profile|64|Error/.test(id),
  );
  for (const { id, parameters } of reads) {
    const names = parameters.map(({ name }) => name);
    const query = {
      ...(names.includes("seconds") && { seconds: 0.01 }),
      ...(names.includes("values") && { values: "true" }),
      ...(names.includes("timeout") && { timeout: 500 }),
    };
    for (const bucket of names.includes("bucket") ? buckets : [undefined])
      await client.call(id, { path: { bucket, key: "k", name: "shop" }, query });
  }
  for (const bucket of buckets) {
    const path = { bucket, key: "k" };
    await client.call("listKeys", { path, query: { metadata: "true", timeout: 500 } });
    for (const [explain, schema] of [
      ["true", "Explanation"],
      ["placement", "Placement"],
    ] as const) {
      const { data, status } = await client.call("getKey", {
        path,
        query: { explain, timeout: 500 },
      });
      if (status === 200) expectNone(schema, API.schemaViolations(schema, data));
    }
  }
}

describe.skipIf(!needs("openssl"))("with TLS, users, workers and a coordinator-only node", () => {
  const BUCKETS = {
    default: { changes: "on", ttlSeconds: 3_600, quotaBytes: 2 ** 40 },
    carts: { mode: "siblings", blindWrites: "sibling", changes: "on", partitionSegments: 1 },
    locks: { mode: "strong", changes: "on" },
  };
  const NAMES = Object.keys(BUCKETS);
  let cluster: Cluster;
  const tokens = { ada: "the-token-of-ada", shop: "the-token-of-shop" };
  let n1: GeneratedClient;
  const at = (id: string, token = tokens.ada): GeneratedClient =>
    new GeneratedClient(sdk, cluster.node(id).url, token);

  beforeAll(async () => {
    const initialUsers = join(folder, "users.json");
    const users = {
      ada: { role: "operator", tokenSha256: hashOfToken(tokens.ada) },
      shop: { role: "writer", tokenSha256: hashOfToken(tokens.shop) },
    };
    await writeFile(initialUsers, JSON.stringify({ users }));
    const ca = CertificateAuthority.create(folder, "ca");
    const { cert, key } = ca.issue("IP:127.0.0.1");
    setGlobalDispatcher(new Agent({ connect: { ca: await readFile(ca.ca) } }));
    const tls = { KV_TLS_CA: ca.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key };
    cluster = await startCluster({
      nodes: 3,
      joiners: 1,
      coordinators: 1,
      nodeOptions: { ...PATIENT, initialUsers },
      nodeEnv: (id) => ({ ...tls, ...(id === "n2" && { KV_WORKERS: "1" }) }),
    });
    cluster.node("c1").start();
    await cluster.node("c1").waitReady();
    n1 = at("n1");
  }, SETUP_TIMEOUT_MS);
  afterAll(() => cluster.stop());

  // Each test builds on those before it.
  test.for(Object.entries(BUCKETS))("the bucket %s gets its properties", async ([bucket, body]) => {
    const { data } = await n1.untilOk("putBucket", { path: { bucket }, body });
    expect(data).toMatchObject(body);
  });

  test.for([0, 1, 300_000])("a value of %i bytes returns unchanged", async (length) => {
    const bytes = randomBytes(length);
    const keys = { "": "a/b c+ü?%#", 64: "AP8" };
    for (const [suffix, key] of Object.entries(keys)) {
      const path = { bucket: "default", key };
      await at("n2", tokens.shop).ok(`putKey${suffix}`, { path, body: new Blob([bytes]) });
      const { data } = await at("c1", tokens.shop).ok<Blob>(`getKey${suffix}`, { path });
      expect(Buffer.from(await data.arrayBuffer()).equals(bytes)).toBe(true);
    }
  });

  test("a value keeps its content type, and is listed by its prefix", async () => {
    const path = { bucket: "default", key: "k +=&" };
    const headers = {
      "Content-Type": "application/json",
      "KV-Session": "new",
      "Idempotency-Key": "one",
    };
    const query = { w: "all", ttl: 600.5, expiresBy: Date.now() + 600_000, durability: "async" };
    await n1.ok("putKey", { path, headers, query, body: new Blob(['{"a":1}']) });
    expect((await n1.ok("getKey", { path })).data).toEqual({ a: 1 });
    const { data } = await n1.ok("listKeys", { path, query: { prefix: path.key, segment: "0/1" } });
    expect(data).toMatchObject({ keys: [{ key: path.key }] });
    await n1.ok("deleteKey", { path });
    expect((await n1.call("getKey", { path })).data).toMatchObject({ code: "key-not-found" });
  });

  test("siblings, locks, counters, batches and transactions work", async () => {
    const put = (bucket: string, options: object = {}) =>
      n1.call("putKey", {
        path: { bucket, key: "k" },
        body: new Blob([randomBytes(8)]),
        ...options,
      });
    for (const bucket of ["default", "carts", "carts"])
      expect((await put(bucket)).status).toBe(204);
    expect((await n1.call("getKey", { path: { bucket: "carts", key: "k" } })).data).toHaveLength(2);

    const lock = { query: { lease: "true", ttl: 600 }, headers: { "If-None-Match": "*" } };
    const held = { "If-Match": (await put("locks", lock)).headers.get("etag") };
    expect((await put("locks", lock)).status).toBe(412);
    await n1.ok("touchKey", {
      path: { bucket: "locks", key: "k" },
      query: { ttl: 600 },
      headers: held,
    });

    const path = { bucket: "locks", key: "count" };
    const counted = await n1.ok("incrementKey", { path, query: { increment: 2 ** 40 } });
    expect(counted.data).toBe(String(2 ** 40));
    expect((await n1.call("incrementKey", { path, query: { increment: 1, max: 1 } })).status).toBe(
      409,
    );

    const writes = [
      { op: "put", bucket: "locks", key: "a", value: "1", contentType: "text/plain", ttl: 600 },
      { op: "increment", ...path },
      { op: "delete", bucket: "locks", key: "b" },
    ];
    const keys = NAMES.map((bucket) => ({ bucket, key: "k" }));
    const refused = { op: "delete", ...path, ifMatch: '"none"' };
    const operations = [
      ...writes,
      ...keys.map((key) => ({ op: "get", ...key })),
      { op: "get", key: "none" },
    ];
    const { data } = await n1.ok<{ results: { status: number }[] }>("batch", {
      body: { operations },
    });
    expect(data.results.map(({ status }) => status)).toEqual([204, 200, 204, 200, 300, 200, 404]);
    await n1.ok("transact", { body: { operations: writes } });
    expect((await n1.call("transact", { body: { operations: [refused] } })).status).toBe(412);
    await n1.ok("readAtomically", { body: { keys: [path, { bucket: "locks", key: "k" }] } });
  });

  test("operators' calls work, and every node describes itself as documented", async () => {
    const { data } = await n1.ok<{ revision: number; users: { shop: object } }>("exportUsers");
    const shop = { ...data.users.shop, buckets: ["carts"], requestsPerSecond: 1_000 };
    const users = { ...data.users, shop, byCertificate: { role: "reader" } };
    await n1.ok("replaceUsers", { body: { revision: data.revision, users } });
    const user = { grants: ["write:carts/acme/"] };
    await n1.ok("replaceUser", {
      path: { name: "acme" },
      body: { revision: data.revision + 1, user },
    });
    for (const id of ["startRepair", "startCompaction", "pauseWrites", "resumeWrites"])
      await n1.ok(id);
    await n1.ok("readInPause", { body: { since: { locks: "now" } } });
    await n1.ok("trackTransactionKeys", { body: {} });
    await n1.ok("setTransferLimit", { body: { bytesPerSecond: 2 ** 33 } });
    for (const id of ["n1", "n2", "c1"]) await readEverything(at(id), NAMES);
    await readEverything(at("n1", tokens.shop), NAMES);
    expect((await at("n1", "wrong").call("listBuckets")).status).toBe(401);
  });

  test("responses are as documented with a dead member, a change of quorums and a rebalance", async () => {
    const joiner = cluster.node("n4");
    joiner.start();
    await at("n4").untilOk("getLiveness");
    await readEverything(at("n4"), []);
    await cluster.node("n3").kill();
    await n1.untilOk("putBucket", { path: { bucket: "default" }, body: { r: 1, w: 3 } });
    await readEverything(n1, NAMES);
    const plan = { join: [{ id: "n4", address: joiner.peerAddress, zone: "east" }], dead: ["n3"] };
    await n1.untilOk("makePlan", { body: { ...plan, dryRun: true } });
    const { data } = await n1.untilOk("makePlan", { body: plan });
    expect(data).toMatchObject({ plan: expect.any(Object) as object });
    for (const id of ["n4", "n1", "c1"]) await readEverything(at(id), ["default"]);
    for (const id of ["n2", "n4"]) await cluster.node(id).kill();
    await readEverything(n1, ["locks"]);
  });
});

test("responses are as documented at both sites of a mirror, also while one is down", async () => {
  const site = () => startCluster({ nodes: 1, nodeOptions: PATIENT });
  await using east = await site();
  await using west = await site();
  const source = new GeneratedClient(sdk, east.node("n1").url);
  const target = new GeneratedClient(sdk, west.node("n1").url);
  const path = { bucket: "default", key: "k" };
  const add = (direction: string, { urls }: Cluster) => ({
    path,
    body: { action: "add", direction, peerUrls: urls },
  });
  await source.ok("putKey", { path, body: new Blob(["1"]), query: { ttl: 600 } });
  await source.untilOk("changeMirror", add("to", west));
  await target.untilOk("changeMirror", add("from", east));
  await target.untilOk("getKey", { path });
  await target.ok("changeMirror", { path, body: { action: "pause" } });
  await source.ok("putKey", { path, body: new Blob(["2"]) });
  expect((await target.call("putKey", { path, body: new Blob(["3"]) })).status).toBeGreaterThan(
    400,
  );
  for (const client of [source, target]) await readEverything(client, ["default"]);
  await east.node("n1").kill();
  await target.ok("changeMirror", { path, body: { action: "promote", force: true } });
  await readEverything(target, ["default"]);
});
